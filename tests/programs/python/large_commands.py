"""Single commands on large collections, through redis-py."""

from common import OTHER_URL, URL, sized
from redis import Redis

here, there = (Redis.from_url(url, socket_timeout=None) for url in (URL, OTHER_URL))
half = sized(100_000)
names = [b"name:%d" % n for n in range(2 * half)]

assert here.zadd("sorted", {name: n for n, name in enumerate(names)}) == len(names)
assert there.zremrangebyscore("sorted", 0, half - 1) == half
assert here.zrange("sorted", 0, -1) == names[half:]

assert here.sadd("one", *names[:half]) == here.sadd("other", *names[half:]) == half
assert there.sunionstore("both", ["one", "other"]) == len(names)
assert set(here.smembers("both")) == set(names)

values = dict.fromkeys(names, b"v")
assert here.hset("hash", mapping=values) == len(names)
assert there.hgetall("hash") == values

for key, elements in ("ids", names), ("jobs", [b"j" * 1000] * sized(14_000)):
    assert here.rpush(key, *elements) == len(elements)
    assert there.lrange(key, 0, -1) == elements

FILL = "for n = 1, ARGV[1] do redis.call('XADD', KEYS[1], '*', 'f', 'v') end"
for left in range(2 * half, 0, -200_000):
    here.eval(FILL, 1, "log", min(left, 200_000))
assert there.xtrim("log", half, approximate=False) == half
here.xadd("log", {"f": "v"}, maxlen=half, approximate=False)
assert there.xlen("log") == half

assert here.mset(values)
assert set(there.keys("name:*")) == set(names)
assert here.delete(*names) == len(names)

assert here.setbit("active", sized(10_000_000), 1) == 0
assert there.bitpos("active", 1) == sized(10_000_000)
