"""Counts by INCR while a node fails, with the recipes of the docs: `counts.py LIBRARY PORT…`.

The clients begin at the first node. A line of input says how it has failed, and the end of the
input that the counters are to be checked. See `count_through_faults` in failover.rs.
"""

import asyncio
import os
import sys
import threading
import time
from collections.abc import Callable

Increment = Callable[[str], int]
HOST = "127.0.0.1"


def redis_py(ports: list[int]) -> dict[str, Increment]:
    """With sentinels, and in cluster mode from one address on."""
    import redis
    from redis.backoff import NoBackoff
    from redis.retry import Retry

    once = {"retry": Retry(NoBackoff(), 0), "socket_timeout": 4, "socket_connect_timeout": 1}
    quickly = {**once, "socket_timeout": 1}
    sentinels = redis.Sentinel([(HOST, port) for port in ports], sentinel_kwargs=quickly, **once)
    before_6 = {"cluster_error_retry_attempts": 0} if redis.VERSION[0] < 6 else {}
    cluster = redis.RedisCluster(HOST, ports[0], **once, **before_6)
    return {"sentinels": sentinels.master_for("mymaster").incr, "cluster": cluster.incr}


def valkey_glide(ports: list[int]) -> dict[str, Increment]:
    """In cluster mode."""
    import glide

    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    checks = glide.PeriodicChecksManualInterval(1)
    addresses = [glide.NodeAddress(HOST, port) for port in ports]
    configuration = glide.GlideClusterClientConfiguration(
        addresses, request_timeout=4000, periodic_checks=checks
    )
    creating = glide.GlideClusterClient.create(configuration)
    client = asyncio.run_coroutine_threadsafe(creating, loop).result()

    def increment(key: str) -> int:
        return asyncio.run_coroutine_threadsafe(client.incr(key), loop).result()

    return {"cluster": increment}


def say(line: str) -> None:
    """Writes a whole line at once. With `print`, another thread's output can get into it."""
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


class Counter(threading.Thread):
    """Increments a key of its own, again and again."""

    def __init__(self, name: str, increment: Increment) -> None:
        super().__init__(daemon=True)
        self.key, self.increment = f"{name}:{os.getpid()}", increment
        self.calls = self.answers = self.errors = self.last_answered = 0
        self.wrong = ""

    def run(self) -> None:
        while not self.wrong:
            self.calls += 1
            try:
                counted = self.increment(self.key)
            except Exception as why:  # noqa: BLE001 (each library has errors of its own)
                self.errors += 1
                say(f"{self.key} {why!r}")
                time.sleep(0.1)
                continue
            self.answers += 1
            if not self.answers <= counted <= self.calls:
                self.wrong = f"{self.key} is {counted}: {self.calls} calls, {self.answers} answers"
            self.last_answered = self.calls
            time.sleep(0.005)


def say_when_all_count(word: str, counters: list[Counter]) -> None:
    """Waits until each counter has an answer to a call that begins from now on."""
    for counter, begun in [(counter, counter.calls) for counter in counters]:
        while counter.last_answered < begun + 2 and not counter.wrong:
            time.sleep(0.02)
        if counter.wrong:
            sys.exit(counter.wrong)
    say(word)


def main() -> None:
    library = {"redis_py": redis_py, "valkey_glide": valkey_glide}[sys.argv[1]]
    clients = library([int(port) for port in sys.argv[2:]])
    counters = [Counter(name, increment) for name, increment in clients.items()]
    for counter in counters:
        counter.start()
    say_when_all_count("ready", counters)
    # GLIDE waits for a frozen node. One of its calls times out, and may be carried out later.
    if (library, sys.stdin.readline().strip()) == (valkey_glide, "Freeze"):
        while not counters[0].errors:
            time.sleep(0.02)
        say("moved")
    else:
        say_when_all_count("moved", counters)
    sys.stdin.read()
    say_when_all_count("counted", counters)


main()
