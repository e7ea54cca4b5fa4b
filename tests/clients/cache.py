"""cache.py PORT PORT PORT: checks redis-py's cache while the node of the first port is lost.

It says `ready` when it has cached values, and a line of input tells it of the fault.
"""

import contextlib
import sys
import time
from collections.abc import Callable

import redis
from redis.backoff import NoBackoff
from redis.cache import CacheConfig
from redis.retry import Retry

KEYS = [f"key{number}" for number in range(8)]


def until(condition: Callable[[], object]) -> None:
    while True:
        with contextlib.suppress(redis.RedisError):
            if condition():
                return
        time.sleep(0.01)


def values(client: redis.Redis) -> set[object]:
    try:
        return {client.get(key) for key in KEYS}
    except redis.RedisError:
        return set()


def is_cached(client: redis.Redis, value: bytes) -> bool:
    before = client.info("commandstats").get("cmdstat_get")
    return values(client) == {value} and client.info("commandstats")["cmdstat_get"] == before


lost, kept, writer = (
    redis.Redis("127.0.0.1", int(port), protocol=3, cache_config=cache, retry=Retry(NoBackoff(), 0))
    for port, cache in zip(sys.argv[1:], [CacheConfig(), CacheConfig(), None], strict=True)
)
until(lambda: writer.hset("hash", mapping={"brief": 1, "lasting": 2}))
until(lambda: writer.hpexpire("hash", 300, "brief"))
until(lambda: lost.hkeys("hash") == [b"lasting"])
for number, name in enumerate(KEYS * 5):
    lost.set(name, number)
    assert lost.get(name) == b"%d" % number, "a client reads its own write"
until(lambda: writer.mset(dict.fromkeys(KEYS, "old")))
until(lambda: is_cached(lost, b"old") and is_cached(kept, b"old"))
print("ready", flush=True)
input()
until(lambda: writer.mset(dict.fromkeys(KEYS, "new")))
until(lambda: is_cached(kept, b"new"))
print("written", flush=True)
until(lambda: b"old" not in values(lost))
print("dropped", flush=True)
until(lambda: is_cached(lost, b"new"))
print("cached", flush=True)
