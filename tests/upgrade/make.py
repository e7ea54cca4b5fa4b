"""Makes the archives that tests/upgrade.rs opens: clusters that a release left when it was killed.

    python3 tests/upgrade/make.py PROGRAM FORMAT [PREVIOUS]

PROGRAM is the `chainring` of that release, and FORMAT is its store format. The archives here were
written by commits cd87285 (format 1), ea617ef (2), 8f49a4a (3), 8c1894e with the export of all
types (4), and versions 0.1.4 (5), 0.1.9 (6) and 0.1.10 (7). Never make one again with a later
program: add archives for a new format instead. Needs redis-py, GNU tar and xz.

For a later release with the same format, give FORMAT its commit as a suffix, as in `5-dcc2888`.

Format 6 takes PREVIOUS, a `chainring` of format 5. That writes the collections of `OLD` first, so
the chain has some that are partly converted, besides the others of `PACKED`. Without PREVIOUS, the
chain has the smaller collections and the function of `FRESH`.

An archive is the directory of `chainring cluster`, and `keys.json`. That file maps each key to the
values that it may have (null: absent): two where a write was in flight at the kill, else one. Its
strings hold one byte a character. If the release can export, `backup` has the keys of `settled()`.

From format 4 on, a chain also has the keys of `TYPED`, in its stores and in `backup`. `reads.json`
lists commands that read them, each with the words of its reply. From format 5 on, a ring has those
of `STRINGS` in the same way, and `moment` is what `chainring backup` wrote of the same keys.

From format 7 on, the archive `moves` has two chains of one node, with the keys of `settled()`. Some
have moved, and the nodes were killed while the others were moving. From feature level 4 on, chain 2
also has a copy of a function from chain 1.

From version 0.1.11 on, the archive `added` has a chain of one node, and a second one that
`chains add` has added. Some keys of `settled()` have moved to that.
"""

import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

Expected = dict[bytes, list[bytes | None]]

TIMEOUTS = "[timeouts]\nheartbeat = 100\nlease = 1000\ngrant = 1200\nsuspect = 1200\n\n"

# The year 2100.
LATE = "4102444800000"
LONG = "x" * 700

# The feature level from which stores have each format.
LEVELS = {6: 2, 7: 3}

# Commands with the words of their replies, or with None for those that write.
TYPED: list[tuple[str, str | None]] = [
    (f"SET typed:session token PXAT {LATE}", None),
    ("GET typed:session", "token"),
    ("PEXPIRETIME typed:session", LATE),
    (f"SET typed:{LONG} long", None),
    (f"GET typed:{LONG}", "long"),
    ("RPUSH typed:list b c d", None),
    ("LPUSH typed:list a", None),
    (f"PEXPIREAT typed:list {LATE}", None),
    ("LRANGE typed:list 0 -1", "a b c d"),
    ("PEXPIRETIME typed:list", LATE),
    (f"HSET typed:hash field 1 {LONG} 2", None),
    (f"HMGET typed:hash field {LONG}", "1 2"),
    ("HLEN typed:hash", "2"),
    (f"SADD typed:set member {LONG}", None),
    (f"SMISMEMBER typed:set member {LONG} other", "1 1 0"),
    ("SCARD typed:set", "2"),
    (f"ZADD typed:scores 2 {LONG}b 2 {LONG}a -1.5 low inf top", None),
    ("ZRANGE typed:scores 0 -1 WITHSCORES", f"low -1.5 {LONG}a 2 {LONG}b 2 top inf"),
    (f"ZSCORE typed:scores {LONG}b", "2"),
    ("XADD typed:stream 1-1 a 1", None),
    ("XADD typed:stream 2-0 b 2 c 3", None),
    ("XADD typed:stream 3-0 d 4", None),
    ("XDEL typed:stream 3-0", None),
    ("XGROUP CREATE typed:stream workers 0", None),
    ("XREADGROUP GROUP workers ann COUNT 1 STREAMS typed:stream >", None),
    ("XRANGE typed:stream - +", "1-1 a 1 2-0 b 2 c 3"),
    ("XPENDING typed:stream workers", "1 1-1 1-1 ann 1"),
    ("SET typed:expired gone PX 1", None),
    ("EXISTS typed:expired", "0"),
    ("SELECT 1", "OK"),
    ("SET typed:session second", None),
    ("GET typed:session", "second"),
    ("RPUSH typed:list other", None),
    ("LRANGE typed:list 0 -1", "other"),
    ("DBSIZE", "2"),
    ("SELECT 0", "OK"),
]

STRINGS: list[tuple[str, str | None]] = [
    *TYPED[:5],
    ("SET typed:expired gone PX 1", None),
    ("EXISTS typed:expired", "0"),
    ("SELECT 1", "OK"),
    ("SET typed:session second", None),
    ("GET typed:session", "second"),
    (f"SET typed:{LONG} other PXAT {LATE}", None),
    (f"PEXPIRETIME typed:{LONG}", LATE),
    ("KEYS typed:x*", f"typed:{LONG}"),
    ("DBSIZE", "2"),
    ("SELECT 0", "OK"),
]


def many(words: str, count: int) -> str:
    return " ".join(words.format(number) for number in range(count))


def large(name: str, count: int) -> list[tuple[str, str | None]]:
    """Commands that write a collection of each type."""
    return [
        (f"RPUSH typed:{name}:list {many('element:{0}', count)}", None),
        (f"HSET typed:{name}:hash {many('field:{0} {0}', count)}", None),
        (f"SADD typed:{name}:set {many('member:{0}', count)}", None),
        (f"ZADD typed:{name}:scores {many('{0} member:{0}', count)}", None),
        *((f"XADD typed:{name}:stream {n}-1 a {n}", None) for n in range(400)),
    ]


def changed(name: str, count: int) -> list[tuple[str, str | None]]:
    """Commands that change and read the collections of `large`."""
    key, long = f"typed:{name}", LONG * 2
    return [
        (f"LPUSH {key}:list {long}", None),
        (f"LRANGE {key}:list 0 -1", f"{long} {many('element:{0}', count)}"),
        (f"HSET {key}:hash field:399 {long}", None),
        (f"HMGET {key}:hash {many('field:{0}', 400)}", f"{many('{0}', 399)} {long}"),
        (f"HPEXPIREAT {key}:hash {LATE} FIELDS 1 field:7", None),
        (f"HPEXPIRETIME {key}:hash FIELDS 2 field:7 field:8", f"{LATE} -1"),
        (f"SREM {key}:set member:399", None),
        (f"SMISMEMBER {key}:set {many('member:{0}', 400)}", f"{many('1', 399)} 0"),
        (f"ZREMRANGEBYRANK {key}:scores -50 -1", None),
        (f"ZRANGE {key}:scores 0 -1", many("member:{0}", count - 50)),
        (f"ZRANK {key}:scores member:300", "300"),
        (f"ZREM {key}:scores member:{count - 1}", "0"),
        (f"XADD {key}:stream 400-1 a {long}", None),
        (f"XRANGE {key}:stream - +", f"{many('{0}-1 a {0}', 400)} 400-1 a {long}"),
    ]


OLD = large("old", 600)

PACKED: list[tuple[str, str | None]] = [
    *changed("old", 600),
    *large("new", 3000),
    *changed("new", 3000),
    ("SETBIT typed:bits 500000 1", None),
    ("BITPOS typed:bits 1", "500000"),
]

LIBRARY = "#!lua\tname=typed\nredis.register_function('seven',function()return(7)end)"

FRESH: list[tuple[str, str | None]] = [
    *large("new", 600),
    *changed("new", 600),
    *PACKED[-2:],
    (f"FUNCTION LOAD {LIBRARY}", None),
    ("FCALL seven 0", "7"),
]


def settled() -> dict[bytes, bytes]:
    """Keys that are written once, before the load: unusual bytes, and the sizes at the limits."""
    keys = {b"settled:%d" % n: b"value %d" % n for n in range(100)}
    keys[b"settled:\r\n\0 \xff"] = bytes(range(256))
    keys[b"settled:empty"] = b""
    keys[b"settled:overflow pages"] = b"0123456789" * 2000
    keys[b"settled:".ljust(500, b"k")] = b"a long key"
    return keys


def connect(port: int) -> redis.Redis:
    """A client that sends nothing twice."""
    once = Retry(NoBackoff(), 0)
    return redis.Redis("127.0.0.1", port, protocol=2, retry=once, socket_timeout=30)


def until(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"waited in vain until {what}")
        time.sleep(0.05)


class Writer(threading.Thread):
    """Sets, deletes and increments keys of its own, one operation at a time, until one fails."""

    def __init__(self, number: int, port: int) -> None:
        super().__init__(daemon=True)
        self.number, self.client = number, connect(port)
        self.expected: Expected = {}
        self.acknowledged = 0

    def run(self) -> None:
        dice = random.Random(self.number)
        while True:
            slot = dice.randrange(40)
            key = b"writer:%d:%d" % (self.number, slot)
            [old] = self.expected.get(key, [None])
            new: bytes | None
            if slot < 4:
                command, new = [b"INCR", key], b"%d" % (int(old or b"0") + 1)
            elif dice.random() < 0.25:
                command, new = [b"DEL", key], None
            else:
                new = b"%d," % self.acknowledged * dice.randrange(1, 20)
                command = [b"SET", key, new]
            self.expected[key] = [old, new]
            try:
                self.client.execute_command(*command)
            except redis.RedisError:
                return
            self.expected[key] = [new]
            self.acknowledged += 1
            time.sleep(0.04)  # long enough in all for stores to follow their journal


class Cluster:
    """The nodes of the release, as processes."""

    def __init__(self, program: str, protocol: str, directory: Path, *options: str) -> None:
        self.program, self.file = program, directory / "cluster.toml"
        make = [program, "cluster", protocol, "--only-init", "--resp-port", "0", "--dir"]
        subprocess.run([*make, directory, *options], check=True, stdout=subprocess.DEVNULL)
        self.file.write_text(self.file.read_text().replace("[[node]]", TIMEOUTS + "[[node]]", 1))
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}

    @property
    def ports(self) -> list[int]:
        return [int(port) for port in re.findall(r'resp = ".*:(\d+)"', self.file.read_text())]

    def start(self, *nodes: int) -> None:
        for node in nodes:
            command = [self.program, "node", "--config", str(self.file), "--id", str(node)]
            self.nodes[node] = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        for node in nodes:
            until(f"node {node} serves", lambda node=node: self.serves(node))

    def serves(self, node: int) -> bool:
        try:
            connect(self.ports[node - 1]).get("none")
        except redis.RedisError:
            return False
        return True

    def kill(self, *nodes: int) -> None:
        killed = [self.nodes.pop(node) for node in nodes]
        for process in killed:
            os.kill(process.pid, signal.SIGKILL)
        for process in killed:
            process.wait()


def has_level(file: Path, level: int) -> bool:
    return file.exists() and int(file.read_text()) >= level


def write_typed(cluster: Cluster, typed: list[tuple[str, str | None]]) -> None:
    """Writes the keys of these commands, and `reads.json`."""
    connection = redis.Connection(host="127.0.0.1", port=cluster.ports[0], protocol=2)
    for line, _ in typed:
        connection.send_command(*line.split(" "))
        connection.read_response()
    reads = [(line, reply) for line, reply in typed if reply is not None]
    cluster.file.with_name("reads.json").write_text(json.dumps(reads, indent=0))


def write(cluster: Cluster, typed: list[tuple[str, str | None]], level: int | None) -> Expected:
    """Loads the cluster, kills and restarts one node meanwhile, and kills all nodes at the end."""
    cluster.start(1, 2, 3)
    if level is not None:
        files = [cluster.file.with_name(f"node-{node}") / "level" for node in cluster.nodes]
        until("the level is in use", lambda: all(has_level(file, level) for file in files))
    client = connect(cluster.ports[0])
    for key, value in settled().items():
        client.set(key, value)
    if typed:
        write_typed(cluster, typed)
    export = [cluster.program, "export"]
    if subprocess.run([*export, "--help"], capture_output=True, check=False).returncode == 0:
        backup = cluster.file.with_name("backup")
        subprocess.run([*export, backup, "--config", cluster.file], check=True)
    back_up = [cluster.program, "backup"]
    if subprocess.run([*back_up, "--help"], capture_output=True, check=False).returncode == 0:
        moment = cluster.file.with_name("moment")
        subprocess.run([*back_up, moment, "--config", cluster.file], check=True)

    writers = [Writer(number, cluster.ports[number % 2]) for number in range(4)]
    for writer in writers:
        writer.start()

    def go_on(operations: int) -> None:
        goals = [(writer, writer.acknowledged + operations) for writer in writers]
        until("all have written", lambda: all(w.acknowledged >= goal for w, goal in goals))

    go_on(20)
    cluster.kill(3)
    go_on(20)
    cluster.start(3)
    go_on(80)
    cluster.kill(1, 2, 3)
    expected: Expected = {key: [value] for key, value in settled().items()}
    for writer in writers:
        writer.join()
        expected |= writer.expected
    return expected


def make(program: str, protocol: str, label: str, previous: str | None) -> None:
    number = int(label.partition("-")[0])
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        cluster = Cluster(previous or program, protocol, directory)
        try:
            since, typed = (4, TYPED) if protocol == "chain" else (5, STRINGS)
            if number >= 6 and protocol == "chain" and previous is None:
                typed = typed + FRESH
            elif number >= 6 and protocol == "chain":
                cluster.start(1, 2, 3)
                write_typed(cluster, OLD)
                cluster.kill(1, 2, 3)
                typed = typed + PACKED
            cluster.program = program
            expected = write(cluster, typed if number >= since else [], LEVELS.get(number))
        finally:
            cluster.kill(*cluster.nodes)
        pack(directory, f"{protocol}-{label}", expected)


def make_moves(program: str, label: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        cluster = Cluster(program, "chain", Path(name), "--nodes", "2", "--chains", "2")
        config = ["--config", str(cluster.file)]
        chains = [program, "chains", *config]
        try:
            cluster.start(1, 2)
            files = [cluster.file.with_name(f"node-{node}") / "level" for node in cluster.nodes]
            until("the level is in use", lambda: all(has_level(file, 4) for file in files))
            for key, value in settled().items():
                connect(cluster.ports[0]).set(key, value)
            connect(cluster.ports[0]).execute_command("FUNCTION", "LOAD", LIBRARY)
            move = [program, "chains", "move", *config, "--to", "2", "--prefix"]
            subprocess.run([*move, "settled:1", "--force"], check=True)
            # The nodes go on with the command when a test starts them, and watch for as long again.
            with subprocess.Popen([*move, "settled:", "--watch", "10"]) as moving:
                until("all is copied", lambda: b"keys copied" in subprocess.check_output(chains))
                cluster.kill(1, 2)
                moving.kill()
        finally:
            cluster.kill(*cluster.nodes)
        pack(Path(name), f"moves-{label}", {key: [value] for key, value in settled().items()})


def make_added(program: str, label: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        cluster = Cluster(program, "chain", Path(name), "--nodes", "1")
        config = ["--config", str(cluster.file)]
        try:
            cluster.start(1)
            for key, value in settled().items():
                connect(cluster.ports[0]).set(key, value)
            subprocess.run([program, "chains", "add", *config, "--nodes", "1"], check=True)
            cluster.start(2)
            files = [cluster.file.with_name(f"node-{node}") / "level" for node in cluster.nodes]
            until("the level is in use", lambda: all(has_level(file, 4) for file in files))
            move = [program, "chains", "move", *config, "--to", "2", "--force"]
            subprocess.run([*move, "--prefix", "settled:1"], check=True)
        finally:
            cluster.kill(*cluster.nodes)
        pack(Path(name), f"added-{label}", {key: [value] for key, value in settled().items()})


def pack(directory: Path, name: str, expected: Expected) -> None:
    archive = Path(__file__).resolve().with_name(f"{name}.tar.xz")
    keys = {
        key.decode("latin-1"): [None if v is None else v.decode("latin-1") for v in values]
        for key, values in expected.items()
    }
    (directory / "keys.json").write_text(json.dumps(keys, indent=0, sort_keys=True))
    # Stores and journals are mostly space that is reserved: holes keep the archive small.
    for file in directory.rglob("*"):
        if file.is_file() and file.stat().st_size > 0:
            subprocess.run(["fallocate", "--dig-holes", file], check=True)
    tar = ["tar", "--create", "--sparse", "--sort=name", "--owner=0", "--group=0"]
    tar += ["--numeric-owner", "--xz", "--directory", str(directory)]
    subprocess.run([*tar, "--file", archive, "."], check=True)
    print(f"{archive.name}: {len(expected)} keys, {archive.stat().st_size} bytes")


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    program, label, *previous = sys.argv[1:]
    for protocol in ("chain", "ring"):
        make(program, protocol, label, previous[0] if previous else None)
    if int(label.partition("-")[0]) >= 7:
        make_moves(program, label)
    version = subprocess.check_output([program, "-V"], text=True).split()[1]
    if [int(part) for part in version.split(".")] >= [0, 1, 11]:
        make_added(program, label)


if __name__ == "__main__":
    main()
