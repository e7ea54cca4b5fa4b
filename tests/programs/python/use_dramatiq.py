"""dramatiq: results, a delay, a retry, a pipeline and a limit on concurrency."""

import dramatiq
from common import OTHER_URL, PATIENCE, URL
from dramatiq.brokers.redis import RedisBroker
from dramatiq.rate_limits import ConcurrentRateLimiter
from dramatiq.rate_limits.backends import RedisBackend as Limits
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend

broker = RedisBroker(url=URL)
broker.add_middleware(Results(backend=RedisBackend(url=OTHER_URL)))
dramatiq.set_broker(broker)
attempts: list[None] = []


@dramatiq.actor(store_results=True)
def add(one: int, other: int) -> int:
    return one + other


@dramatiq.actor(store_results=True, min_backoff=50, max_backoff=100)
def flaky() -> int:
    attempts.append(None)
    if len(attempts) < 3:
        raise dramatiq.Retry("on purpose")
    return len(attempts)


messages = [add.send(2, 3), add.send_with_options(args=(4, 5), delay=300), flaky.send()]
pipeline = (add.message(1, 2) | add.message(4)).run()
worker = dramatiq.Worker(broker, worker_threads=2, worker_timeout=100)
worker.start()
try:
    wait = {"block": True, "timeout": PATIENCE * 1000}
    assert [message.get_result(**wait) for message in messages] == [5, 9, 3]
    assert pipeline.get_result(**wait) == 7
finally:
    worker.stop()

one, other = (ConcurrentRateLimiter(Limits(url=url), "mutex") for url in [URL, OTHER_URL])
with one.acquire(), other.acquire(raise_on_failure=False) as acquired:
    assert not acquired
with other.acquire() as acquired:
    assert acquired
