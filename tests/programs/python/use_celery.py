"""Celery with a worker process: results, a countdown, a retry, a failure, a chain and a chord."""

from celery import Celery, Task, chord
from common import PATIENCE, URL, until, worker

app = Celery("use_celery", broker=URL, backend=URL)


@app.task(name="add")
def add(one: int, other: int) -> int:
    return one + other


@app.task(name="total")
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(name="flaky", bind=True)
def flaky(task: Task) -> int:
    if task.request.retries < 2:
        raise task.retry(countdown=0.1)
    return task.request.retries


@app.task(name="fail")
def fail() -> None:
    raise ValueError("on purpose")


if __name__ == "__main__":
    options = ["--concurrency", "2", "--without-mingle"]
    with worker("celery", "--quiet", "--app", "use_celery", "worker", *options):
        assert add.delay(2, 3).get(PATIENCE) == 5
        assert add.apply_async((1, 1), countdown=0.5).get(PATIENCE) == 2
        assert flaky.delay().get(PATIENCE) == 2
        assert isinstance(fail.delay().get(PATIENCE, propagate=False), ValueError)
        assert (add.s(1, 2) | add.s(4))().get(PATIENCE) == 7
        # `get` alone can miss the result, also on Valkey: its read races its subscription.
        result = chord(add.s(n, n) for n in range(20))(total.s())
        until("the chord has ended", result.ready)
        assert result.get(PATIENCE) == 380
        until("the worker answers a broadcast", lambda: app.control.ping(timeout=5, limit=1))
