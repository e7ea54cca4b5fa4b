"""Django's own Redis cache, django-redis, and sessions in each of them."""

import django
from common import OTHER_URL, URL, until
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import BaseCache, caches

OWN = "django.core.cache.backends.redis.RedisCache"
DJANGO_REDIS = "django_redis.cache.RedisCache"

settings.configure(
    SECRET_KEY="only for this test",
    CACHES={
        "default": {"BACKEND": OWN, "LOCATION": f"{URL}/1"},
        "default, elsewhere": {"BACKEND": OWN, "LOCATION": f"{OTHER_URL}/1"},
        "django-redis": {"BACKEND": DJANGO_REDIS, "LOCATION": f"{URL}/2"},
        "django-redis, elsewhere": {"BACKEND": DJANGO_REDIS, "LOCATION": f"{OTHER_URL}/2"},
    },
)
django.setup()


def check_cache(cache: BaseCache, elsewhere: BaseCache) -> None:
    cache.set("user", {"name": "Ada"}, 600)
    assert elsewhere.get("user") == {"name": "Ada"}
    assert not cache.add("user", "another")
    assert cache.get_or_set("visits", 1) == 1
    assert (cache.incr("visits", 5), elsewhere.decr("visits")) == (6, 5)
    cache.set_many({"a": 1, "b": [2]}, 600)
    assert elsewhere.get_many(["a", "b", "absent"]) == {"a": 1, "b": [2]}
    assert cache.touch("a", None) and not cache.touch("absent")
    assert cache.touch("b", 1)
    until("the key expires", lambda: not elsewhere.has_key("b"))
    cache.delete_many(["a", "visits"])
    assert elsewhere.get_many(["a", "visits", "user"]) == {"user": {"name": "Ada"}}
    cache.clear()
    assert elsewhere.get("user") is None


def check_sessions(alias: str) -> None:
    settings.SESSION_CACHE_ALIAS = alias
    session = SessionStore()
    session["cart"] = ["tea"]
    session.save()
    first_key = session.session_key
    session.cycle_key()
    session.save()

    settings.SESSION_CACHE_ALIAS = f"{alias}, elsewhere"
    assert SessionStore(session.session_key)["cart"] == ["tea"]
    assert not SessionStore().exists(first_key)
    session.set_expiry(1)
    session.save()
    until("the session expires", lambda: not SessionStore().exists(session.session_key))


def check_extras_of_django_redis(cache: BaseCache, elsewhere: BaseCache) -> None:
    cache.set_many({"page:1": 1, "page:2": 2, "other": 3}, 600)
    assert 0 < elsewhere.ttl("page:1") <= 600
    assert cache.persist("page:1") and elsewhere.ttl("page:1") is None
    assert sorted(elsewhere.keys("page:*")) == ["page:1", "page:2"]
    assert cache.delete_pattern("page:*") == 2
    assert list(elsewhere.iter_keys("*")) == ["other"]
    with cache.lock("lock", timeout=600):
        assert not elsewhere.lock("lock").acquire(blocking=False)


for name in ["default", "django-redis"]:
    check_cache(caches[name], caches[f"{name}, elsewhere"])
    check_sessions(name)
check_extras_of_django_redis(caches["django-redis"], caches["django-redis, elsewhere"])
