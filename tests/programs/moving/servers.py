"""Real servers with keys of every type and encoding, and their comparison with a cluster."""

import atexit
import os
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import redis

FAR = 4_102_444_800_000
LIBRARY = "#!lua name=moved\nredis.register_function('seven', function() return 7 end)"
NUMBERS = [
    sign * (2**bits - less) for bits in range(0, 64, 3) for sign in (1, -1) for less in (0, 1)
]
# The sizes at which a length gets another encoding.
TEXTS = [b"t" * size for size in (0, 63, 64, 253, 254, 4095, 4096, 16_377, 16_378, 16_379, 70_000)]


def eventually(what, condition, seconds=120):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, f"still waiting until {what}"
        time.sleep(0.02)


def spawn(*words, **options):
    process = subprocess.Popen([str(word) for word in words], **options)
    atexit.register(process.kill)
    return process


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Client:
    """A connection that returns replies as they are."""

    def __init__(self, port):
        self.connection = redis.Connection("127.0.0.1", port, protocol=2, socket_timeout=120)

    def all(self, commands):
        commands, replies = list(commands), []
        for start in range(0, len(commands), 1000):
            part = commands[start : start + 1000]
            self.connection.send_packed_command(self.connection.pack_commands(part))
            replies += [self.connection.read_response() for _ in part]
        return replies

    def __call__(self, *words):
        return self.all([words])[0]

    def has(self, command):
        return self("COMMAND", "INFO", command) != [None]


class Server(Client):
    def __init__(self, program, *options):
        self.keep = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self.dir, self.port = Path(self.keep.name), free_port()
        log = self.dir / "log"
        log.touch()
        usual = ["--bind", "127.0.0.1", "--port", self.port, "--save", "", "--logfile", log]
        self.process = spawn(program, *usual, *options, cwd=self.dir)
        eventually("the server is up", lambda: "eady to accept" in log.read_text())
        super().__init__(self.port)

    def info(self, name):
        return self("INFO").decode().split(f"\n{name}:")[1].split()[0]


def fill(server, prefix=""):
    """Writes each type in each of its encodings."""
    many = [f"element {number}" for number in range(1500)]
    kinds = {"few": ["a", 7, ""], "short": [1, 2], "int": [1, 2**20], "long": [-(2**63), 5]}
    for name, items in {**kinds, "numbers": NUMBERS, "texts": TEXTS, "many": many}.items():
        key = f"{prefix}{name}"
        scores = ["-inf", "inf", 0.1, 1e300, *range(len(items))]
        pairs = [word for item in items for word in (item, item)]
        server("RPUSH", f"{key}:list", *items)
        server("SADD", f"{key}:set", *items)
        server("HSET", f"{key}:hash", *pairs)
        server("ZADD", f"{key}:sorted", *(it for pair in zip(scores, items) for it in pair))
        server("PFADD", f"{key}:counter", *items)
        server("PFCOUNT", f"{key}:counter")
        server("PEXPIREAT", f"{key}:set", FAR)
        server.all(("SET", f"{key}:{at}", item) for at, item in enumerate(items[:100]))
        server.all(("XADD", f"{key}:stream", "*", len(str(it)) % 2, it) for it in items[:350])
        if server.has("HPEXPIREAT"):
            server("HSET", f"{key}:fields", *pairs)
            server.all(
                ("HPEXPIREAT", f"{key}:fields", FAR + at, "FIELDS", 1, items[at]) for at in (0, 1)
            )
    stream = f"{prefix}many:stream"
    server("XTRIM", stream, "MAXLEN", "~", 240, "LIMIT", 100)
    server("XGROUP", "CREATE", stream, "workers", 0)
    server("XGROUP", "CREATECONSUMER", stream, "workers", "idle")
    server("XREADGROUP", "GROUP", "workers", "busy", "COUNT", 3, "STREAMS", stream, ">")
    server("XGROUP", "CREATE", f"{prefix}empty", "workers", "$", "MKSTREAM")
    server("GEOADD", f"{prefix}places", 13.4, 52.5, "Berlin")
    server.all(
        [("SELECT", 15), ("SET", prefix.encode() + b"\xff\r\n", 1, "PXAT", FAR), ("SELECT", 0)]
    )
    if server.has("FUNCTION"):
        server("FUNCTION", "LOAD", "REPLACE", LIBRARY)


def stream_state(reply):
    """Keeps what every version reports of a stream, and leaves out times."""
    info = named(reply)
    groups = [
        (it[b"name"], it[b"last-delivered-id"], [row[:2] + row[3:] for row in it[b"pending"]])
        + tuple(consumer[1] for consumer in it[b"consumers"])
        for it in map(named, info[b"groups"])
    ]
    return info[b"entries"], info[b"last-generated-id"], groups


def named(reply):
    return dict(zip(reply[::2], reply[1::2]))


READS = {
    b"string": (["GET"], [], bytes),
    b"list": (["LRANGE"], [0, -1], list),
    b"set": (["SMEMBERS"], [], set),
    b"hash": (["HGETALL"], [], named),
    b"zset": (["ZRANGE"], [0, -1, "WITHSCORES"], lambda it: (it[::2], [*map(float, it[1::2])])),
    b"stream": (["XINFO", "STREAM"], ["FULL", "COUNT", 0], stream_state),
}


def compare(source, cluster):
    """Asserts that every key, value and deadline is equal, and returns the number of keys."""
    count, has_fields = 0, source.has("HPEXPIRETIME")
    deadline = ("PEXPIRETIME", int) if source.has("PEXPIRETIME") else ("TTL", lambda it: it > 0)
    for db in reversed(range(16)):
        assert source("SELECT", db) == cluster("SELECT", db)
        keys = source("KEYS", "*")
        for start in range(0, len(keys), 5000):
            part, asks = keys[start : start + 5000], []
            for key, kind in zip(part, source.all(("TYPE", key) for key in part)):
                before, after, shape = READS[kind]
                asks += [((*before, key, *after), shape), ((deadline[0], key), deadline[1])]
                if has_fields and key.endswith(b":fields"):
                    fields = source("HKEYS", key)
                    asks.append((("HPEXPIRETIME", key, "FIELDS", len(fields), *fields), list))
            replies = [side.all(words for words, _ in asks) for side in (source, cluster)]
            for (words, shape), theirs, ours in zip(asks, *replies):
                is_equal = ours is not None and shape(ours) == shape(theirs)
                assert is_equal, f"{words[:3]}: {ours!r:.300}, but {theirs!r:.300} at the source"
        eventually(
            f"database {db} has no more keys", lambda: cluster("DBSIZE") == source("DBSIZE"), 20
        )
        count += len(keys)
    if source.has("FUNCTION") and source("FUNCTION", "LIST"):
        assert [cluster("FCALL", "seven", 1, key) for key in "abcd"] == [7] * 4
    return count


def command(name, *words):
    """Returns a command line for the cluster that the environment names."""
    return [os.environ["CHAINRING"], name, "--config", os.environ["CLUSTER_FILE"], *map(str, words)]


def run(*words, fails=False, name="import"):
    done = subprocess.run(
        command(name, *words), capture_output=True, text=True, timeout=300, check=False
    )
    assert (done.returncode != 0) == fails, f"{words}: {done}"
    return done.stdout + done.stderr


def cluster_client():
    return Client(int(os.environ["CLUSTER_PORT"]))
