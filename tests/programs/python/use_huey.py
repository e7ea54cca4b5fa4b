"""huey with a consumer process: results, a delay, a pipeline, a revoked task and priorities."""

from common import PATIENCE, URL, worker
from huey import PriorityRedisHuey, RedisHuey

huey = RedisHuey("plain", url=URL)


@huey.task()
def add(one: int, other: int) -> int:
    return one + other


def check_priorities() -> None:
    ranked = PriorityRedisHuey("ranked", url=URL)
    task = ranked.task()(abs)
    for priority in [1, 3, 2]:
        task(priority, priority=priority)
    assert [ranked.execute(ranked.dequeue()) for _ in range(3)] == [3, 2, 1]


def main() -> None:
    revoked = add(0, 0)
    revoked.revoke()
    results = [add(2, 3), add.schedule((4, 5), delay=1)]
    pipeline = huey.enqueue(add.s(1, 2).then(add, 4))
    with worker("huey.bin.huey_consumer", "use_huey.huey", "--quiet"):
        assert [result.get(blocking=True, timeout=PATIENCE) for result in results] == [5, 9]
        assert pipeline.get(blocking=True, timeout=PATIENCE) == [3, 7]
    assert (revoked.get(), huey.pending_count(), huey.scheduled_count()) == (None, 0, 0)
    check_priorities()


if __name__ == "__main__":
    # A task's name has that of its module, which has to be the one that the consumer imports.
    import use_huey

    use_huey.main()
