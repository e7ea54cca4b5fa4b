"""Keeps a subscription, a blocking pop and a cache at one node: `keeps.py LIBRARY PORT`.

For each line of input, it shows that all three still work, and then repeats the line. Like an
application, it repeats commands that fail, but leaves reconnecting to the library. See
`keep_through_faults` in restarts.rs.
"""

import asyncio
import contextlib
import os
import sys
import threading
import time

HOST, PORT = "127.0.0.1", int(sys.argv[2])
NAME = f"keeps:{os.getpid()}"
heard = {}


def forever(step, passing):
    """Repeats a step in a thread. Any other error than these ends the program."""

    def run():
        while True:
            try:
                step()
            except passing:
                time.sleep(0.05)

    threading.excepthook = lambda failure: (print(failure, flush=True), os._exit(1))
    threading.Thread(target=run, daemon=True).start()


def redis_py():
    import redis
    from redis.cache import CacheConfig

    plain = redis.Redis(HOST, PORT, socket_timeout=10)
    cached = redis.Redis(HOST, PORT, protocol=3, cache_config=CacheConfig(), socket_timeout=10)
    subscriber = redis.Redis(HOST, PORT).pubsub(ignore_subscribe_messages=True)
    subscriber.subscribe(**{NAME: lambda message: heard.update(message=message["data"])})

    def pop():
        heard["pop"] = plain.blpop(f"{NAME}:list", 5)[1]

    forever(lambda: subscriber.get_message(timeout=1), redis.ConnectionError)
    forever(pop, (redis.RedisError, TypeError))

    def works(word):
        # The cache of redis-py 5 raises AttributeError when a connection breaks, with any server.
        with contextlib.suppress(redis.RedisError, AttributeError):
            plain.publish(NAME, word)
            plain.rpush(f"{NAME}:list", word)
            plain.set(NAME, word)
            return [heard.get("message"), heard.get("pop"), cached.get(NAME)] == [word] * 3

    return works


def valkey_glide():
    from glide import GlideClient, GlideClientConfiguration, GlideError, NodeAddress

    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()

    def call(future):
        return asyncio.run_coroutine_threadsafe(future, loop).result()

    def connect(**more):
        addresses = [NodeAddress(HOST, PORT)]
        configuration = GlideClientConfiguration(addresses, request_timeout=10_000, **more)
        return call(GlideClient.create(configuration))

    exact = GlideClientConfiguration.PubSubChannelModes.Exact
    subscriptions = GlideClientConfiguration.PubSubSubscriptions(
        {exact: {NAME}}, lambda message, _: heard.update(message=message.message), None
    )
    plain, popper, subscriber = connect(), connect(), connect(pubsub_subscriptions=subscriptions)

    def pop():
        heard["pop"] = call(popper.blpop([f"{NAME}:list"], 5))[1]

    forever(pop, (GlideError, TypeError))

    def works(word):
        with contextlib.suppress(GlideError):
            call(plain.publish(word, NAME))
            call(plain.rpush(f"{NAME}:list", [word]))
            return subscriber and [heard.get("message"), heard.get("pop")] == [word] * 2

    return works


works = {"redis_py": redis_py, "valkey_glide": valkey_glide}[sys.argv[1]]()
for line in sys.stdin:
    while not works(line.strip().encode()):
        time.sleep(0.05)
    print(line.strip(), flush=True)
os._exit(0)
