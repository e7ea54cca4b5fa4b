"""The housekeeping of RQ and huey. Most jobs of RQ's backlog are only ids."""

from datetime import UTC, datetime
from uuid import uuid4

from common import OTHER_URL, URL, patient, sized
from huey import RedisHuey
from redis import Redis
from rq import Queue, SimpleWorker
from rq.scheduler import RQScheduler

here, there = (Redis.from_url(url, socket_timeout=None) for url in (URL, OTHER_URL))
PAST = datetime(2020, 1, 1, tzinfo=UTC)


class Worker(SimpleWorker):
    def subscribe(self) -> None:
        """Listens for no commands. After a short burst, RQ may wait a minute for that thread."""


def ids(count: int) -> list[str]:
    return [str(uuid4()) for _ in range(count)]


def expired_registry() -> None:
    queue = Queue("finished", connection=here)
    here.zadd(queue.finished_job_registry.key, dict.fromkeys(ids(sized(30_000)), 1))
    job = queue.enqueue(len, "abc")
    Worker([queue.name], connection=there).work(burst=True, logging_level="WARNING")
    assert job.return_value() == 3 and queue.finished_job_registry.count == 1


def due_jobs() -> None:
    queue = Queue("due", connection=here)
    for _ in range(sized(1000)):
        queue.enqueue_at(PAST, len, b"".join(uuid4().bytes for _ in range(500)))
    scheduler = RQScheduler([queue.name], connection=there, logging_level="WARNING")
    for _ in range(0, sized(1000), 1000):
        scheduler.acquire_locks()
        scheduler.enqueue_scheduled_jobs()
    assert queue.count == sized(1000)


def backlog() -> None:
    # `empty` is one script with three commands for each job. A million jobs exceed `script-time`.
    queue, half = Queue("backlog", connection=here), min(sized(100_000), 200_000)
    finished = queue.enqueue(len, "abc")
    Worker([queue.name], connection=there).work(burst=True, logging_level="WARNING")
    here.rpush(queue.key, *ids(half))
    jobs = queue.enqueue_many([Queue.prepare_data(len, ["a"]) for _ in range(sized(3000))])
    here.rpush(queue.key, *ids(half))
    assert jobs[0].get_position() == half
    jobs[0].cancel()
    finished.delete()
    assert queue.empty() == 2 * half + len(jobs) - 1
    assert queue.count == 0 and not there.exists(jobs[-1].key, finished.key)


def huey_schedule() -> None:
    huey = RedisHuey(url=patient(URL))
    task = huey.task(name="work")(lambda: None)
    due = {huey.serialize_task(task.s()): 1 for _ in range(sized(30_000))}
    there.zadd(huey.storage.schedule_key, due)
    assert len(huey.read_schedule()) == len(due) and huey.scheduled_count() == 0


expired_registry()
due_jobs()
backlog()
huey_schedule()
