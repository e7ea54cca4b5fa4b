"""Moves a server with TLS and a user while it is written to, and kills the importer twice.

    follow.py SERVER KEYS [WRITER ...]

The working directory has `source.crt` and `source.key`. WRITER is a further program that writes to
the port in its last argument until its standard input ends.
"""

import os
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import servers
from servers import FAR, eventually, run, spawn

program, keys, writer = sys.argv[1], int(sys.argv[2]), sys.argv[3:]
port, certificate = servers.free_port(), Path("source.crt").resolve()
source = servers.Server(
    *(program, "--tls-port", port, "--tls-auth-clients", "no", "--tls-cert-file", certificate),
    *("--tls-key-file", certificate.with_suffix(".key"), "--repl-diskless-sync-delay", 0),
)
cluster, log = servers.cluster_client(), source.dir / "import"
words = ["--from", f"rediss://mover@127.0.0.1:{port}", "--from-ca", certificate, "--follow"]
os.environ["REDISCLI_AUTH"] = "secret"
source("ACL", "SETUSER", "mover", "on", ">secret", "+info")
assert "--from-ca" in run(*words[:2], fails=True)
assert "without --follow" in run(*words, fails=True)
source("ACL", "SETUSER", "mover", "+psync", "+replconf")

servers.fill(source)
KINDS = [("SET", "v" * 100), ("SET", 1, "PXAT", FAR), ("RPUSH", "a", "b"), ("SADD", "a", "b")]
KINDS += [("HSET", "f", 1, "g", 2), ("ZADD", 1, "a"), ("XADD", "1-1", "f", 1), ("PFADD", "a")]
for name, *rest in KINDS:
    source.all((name, f"{name}{len(rest)}:{number}", *rest) for number in range(keys // len(KINDS)))
is_over, peak = threading.Event(), 0


def count():
    client = servers.Client(source.port)
    client("SELECT", 3)
    while not is_over.wait(0.005):
        client.all([("MULTI",), ("INCR", "counter"), ("RPUSH", "events", 1), ("EXEC",)])
        # This outlives each of its deadlines, which pass while the importer is down.
        client.all([("HINCRBY", "session", "hits", 1), ("PEXPIRE", "session", 1000)])
    client("PERSIST", "session")


def says(text):
    def has_said():
        global peak
        assert importer.poll() is None, log.read_text()
        status = Path(f"/proc/{importer.pid}/status")
        if status.exists():
            peak = max(peak, int(re.search(r"VmHWM:\s*(\d+)", status.read_text())[1]))
        return re.search(text, log.read_text(), re.DOTALL)

    eventually(f"the importer says {text}", has_said, 120 + keys / 1000)


def start():
    with log.open("w") as out:
        return spawn(*servers.command("import", *words), stdout=out, stderr=out)


counter = threading.Thread(target=count, daemon=True)
counter.start()
others = [spawn(*writer, source.port, stdin=subprocess.PIPE)] if writer else []
importer = start()
says("Loading")
eventually("a part is loaded", lambda: cluster("DBSIZE") > keys // 10)
importer.kill()
deleted = source("DEL", *cluster("SCAN", 0, "MATCH", "HSET*", "COUNT", 1000)[1], "few:list")
source("CONFIG", "SET", "repl-diskless-sync", "no")
importer = start()
says("clients can be switched")
importer.kill()
cluster("SELECT", 3)
eventually("a deadline has passed", lambda: cluster("PTTL", "session") <= 0)
servers.fill(source, "later:")
importer = start()
says("Resuming.*clients can be switched")
source("CLIENT", "KILL", "TYPE", "replica")
says("Trying again.*Resuming.*clients can be switched")

for other in others:
    other.communicate()
    assert other.returncode == 0
is_over.set()
counter.join()
paused = time.monotonic()
importer.send_signal(signal.SIGINT)
assert importer.wait(120) == 0, log.read_text()
paused = time.monotonic() - paused
equal = servers.compare(source, cluster)
print(
    f"{equal} keys are equal; writers paused for {paused:.2f} s; the importer used {peak >> 10} MiB"
)
assert equal > keys - deleted and peak < 256 << 10

cluster("SET", "after", "the switch")
assert "the move is over" in run(*words, fails=True) and cluster("EXISTS", "after") == 1
