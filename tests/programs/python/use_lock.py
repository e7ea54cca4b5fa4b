"""redis-py's Lock: it excludes, is extended, expires, and only its owner releases it."""

from concurrent.futures import ThreadPoolExecutor

from common import OTHER_URL, PATIENCE, URL
from redis import Redis
from redis.exceptions import LockNotOwnedError

one, other = Redis.from_url(URL), Redis.from_url(OTHER_URL)

held, wanted = one.lock("lock", timeout=600), other.lock("lock", timeout=600)
assert held.acquire(blocking=False) and not wanted.acquire(blocking=False)
assert held.extend(600) and other.ttl("lock") > 600
assert held.extend(0.2, replace_ttl=True)
assert wanted.acquire(blocking_timeout=PATIENCE)
try:
    held.release()
    raise AssertionError("an expired lock was released")
except LockNotOwnedError:
    assert wanted.owned()
wanted.release()


def count(client: Redis) -> None:
    for _ in range(10):
        with client.lock("lock", timeout=600, sleep=0.01, blocking_timeout=PATIENCE):
            client.set("guarded", int(client.get("guarded") or 0) + 1)


with ThreadPoolExecutor(4) as pool:
    list(pool.map(count, [one, other, one, other]))
assert one.get("guarded") == b"40"
