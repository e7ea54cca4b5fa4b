"""Django with many keys and large pages, and scripts that list keys beside such a cache."""

import asyncio

import django
import dramatiq
from channels_redis.core import RedisChannelLayer
from common import OTHER_URL, URL, patient, sized, until
from django.conf import settings
from django.core.cache import caches
from django.http import HttpResponse
from django.test import RequestFactory
from django.views.decorators.cache import cache_page
from dramatiq.brokers.redis import RedisBroker
from redis import Redis

HERE, THERE = patient(URL), patient(OTHER_URL)
settings.configure(
    ALLOWED_HOSTS=["*"],
    CACHES={
        "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": HERE},
        "django-redis": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": THERE},
    },
)
django.setup()


def many_keys() -> None:
    for cache in caches.all():
        for count, value in (sized(10_000), "v"), (sized(200), "v" * 50_000):
            values = {f"many:{n}": value for n in range(count)}
            cache.set_many(values, 3600)
            assert cache.get_many(list(values)) == values
    cache = caches["django-redis"]
    cache.set_many({f"old:{n}": n for n in range(sized(15_000))}, 3600)
    assert cache.delete_pattern("old:*", itersize=1000) == sized(15_000)
    assert cache.keys("old:*") == []


def large_page(length: int) -> None:
    bodies = [b"p" * length]
    view = cache_page(3600)(lambda _: HttpResponse(bodies.pop()))
    for _ in range(2):
        assert view(RequestFactory().get(f"/{length}")).content == b"p" * length


def jobs_of_a_dead_worker() -> None:
    dead = RedisBroker(url=OTHER_URL)
    dead.enqueue(dramatiq.Message("default", "work", (), {}, {}))
    assert len(dead.do_fetch("default", 1)) == 1
    alive = RedisBroker(url=URL, maintenance_chance=1_000_000, heartbeat_timeout=1)
    until("the job is given out again", lambda: alive.do_fetch("default", 1))


async def flush_channels() -> None:
    layer, redis = RedisChannelLayer([URL]), Redis.from_url(OTHER_URL)
    await layer.group_add("room", "member")
    assert redis.exists("asgi:group:room")
    await layer.flush()
    assert not redis.exists("asgi:group:room")


many_keys()
large_page(sized(2_000_000))
large_page(min(sized(20_000_000), 60_000_000))
for page in range(sized(1500)):
    caches["default"].set(f"page:{page}", "p" * 50_000, 3600)
jobs_of_a_dead_worker()
asyncio.run(flush_channels())
