"""The rate limiter `limits` lists its keys in a script, beside a large cache."""

from common import OTHER_URL, URL, patient, sized
from limits import RateLimitItemPerHour
from limits.storage import RedisStorage
from limits.strategies import MovingWindowRateLimiter
from redis import Redis

cache, storage = Redis.from_url(OTHER_URL), RedisStorage(patient(URL))
for page in range(sized(1500)):
    cache.set(f"page:{page}", "p" * 50_000)
# Its script fills a table of this length before it touches data, for which it has 200 ms.
cost = min(sized(999_999), 999_999)
limiter, limit = MovingWindowRateLimiter(storage), RateLimitItemPerHour(cost)
assert limiter.hit(limit, cost=cost) and not limiter.hit(limit)
assert storage.reset() == 1
assert limiter.hit(limit)
