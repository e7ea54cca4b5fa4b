"""slots.py PORT: redis-py's cluster client writes and reads its keys for each line of input."""

import sys
import time

from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError

client = RedisCluster("127.0.0.1", int(sys.argv[1]), socket_timeout=20)
KEYS = [f"python:{number}" for number in range(100)]
print("ready", flush=True)
for word in map(str.strip, sys.stdin):
    end = time.monotonic() + 50
    while True:
        try:
            for key in KEYS:
                client.set(key, word)
            assert client.mget_nonatomic(KEYS) == [word.encode()] * len(KEYS)
            found = sorted(key.decode() for key in client.scan_iter("python:*"))
            assert found == sorted(KEYS) and len(client.get_primaries()) == 2
            break
        except (RedisError, RedisClusterException):
            # The library gives up while a node fails. After a move it must not.
            assert word == "killed" and time.monotonic() < end
            time.sleep(0.2)
    print(word, flush=True)
