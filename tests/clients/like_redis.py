"""like_redis.py REDIS-SERVER PORT OTHER-PORT: compares tracking, MONITOR and key specifications.

Each line of tracking.txt goes to a Redis and to the cluster. Its reply must be the same, and so
must what each connection is pushed until the next line.
"""

import pathlib
import re
import shlex
import socket
import subprocess
import sys
import tempfile
import time
from typing import Any

Address = str | tuple[str, int]


class Connection:
    def __init__(self, address: Address) -> None:
        self.socket = socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET)
        self.socket.settimeout(60)
        self.socket.connect(address)
        self.input = self.socket.makefile("rb")
        self.pushes: list[Any] = []
        self.id = self.ask("CLIENT", "ID")

    def read(self) -> Any:
        line = self.input.readline().decode()
        assert line, "the connection was closed"
        kind, rest = line[0], line[1:-2]
        if kind == "_" or (kind in "$*" and rest == "-1"):
            return None
        if kind in "$=":
            return self.input.read(int(rest) + 2)[:-2].decode()
        if kind == "%":
            return {self.read(): self.read() for _ in range(int(rest))}
        if kind in "*~>":
            items = [self.read() for _ in range(int(rest))]
            return tuple(items) if kind == ">" else items
        return int(rest) if kind == ":" else kind + rest

    def ask(self, *words: str) -> Any:
        bulks = "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)
        self.socket.sendall(f"*{len(words)}\r\n{bulks}".encode())
        while True:
            match self.read():
                case tuple(["tracking-redir-broken", int()]):
                    self.pushes.append("broken")
                case tuple(["invalidate", keys]) | list(["message", "__redis__:invalidate", keys]):
                    # A flush has several steps, each with an invalidation.
                    self.pushes += keys or ([] if "all" in self.pushes else ["all"])
                case str(line) if re.match(r"\+\d+\.\d{6} \[", line):
                    if "fence" not in line:
                        self.pushes.append(re.sub(r"\S+ \[(\d+) \S+\]", r"\1", line, count=1))
                case reply:
                    return reply


def play(lines: list[str], here: Address, elsewhere: Address) -> list[Any]:
    """Sends lines on new connections, and returns what each line has caused."""
    fence = Connection(here)
    assert fence.ask("CLIENT", "TRACKING", "ON") == "+OK"
    fence.ask("FLUSHALL")
    clients = {name: Connection(elsewhere if name == "w" else here) for name in "abrw"}
    for name in "ab":
        clients[name].ask("HELLO", "3")
    target, seen = clients["r"].id, []
    for line in lines:
        name, text = line.replace("$r", str(target)).replace("$long", "k" * 600).split(" ", 1)
        replies = [clients[name].ask(*shlex.split(command)) for command in text.split("; ")]
        if text == "QUIT":
            lingering = clients.pop(name)
            assert not lingering.input.read()
        while text.startswith("PEXPIRE") and fence.ask("DBSIZE"):
            time.sleep(0.01)
        if text in ("CLIENT INFO", "INFO"):
            replies = re.findall(r"flags=[OtRB]*|redir=[-0]|tracking_total_\S+", replies[0])
        # The reply to a write follows the invalidations of its chain's earlier entries.
        fence.ask("DEL", *(f"fence{number}" for number in range(8)))
        for client in clients.values():
            client.ask("PING", "fence")
        seen.append((replies, {name: sorted(it.pushes) for name, it in clients.items()}))
        for client in clients.values():
            client.pushes.clear()
    for client in [*clients.values(), fence]:
        client.ask("RESET")
    return seen


def key_specifications(address: Address) -> dict[str, Any]:
    client = Connection(address)
    client.ask("HELLO", "3")
    rows = [row for command in client.ask("COMMAND") for row in [command, *command[9]]]
    return {row[0]: [{**spec, "notes": None} for spec in row[8]] for row in rows}


def compare(redis: Address, here: Address, elsewhere: Address) -> None:
    theirs, ours = key_specifications(redis), key_specifications(here)
    theirs["sinterstore"][0]["flags"][0] = "+OW"  # Redis 7.4 corrects this
    results = [(name, theirs[name], ours[name]) for name in theirs.keys() & ours.keys()]
    assert sum(bool(specs) for _, specs, _ in results) > 180
    for part in pathlib.Path(__file__).with_name("tracking.txt").read_text().split("\n\n"):
        lines = [line for line in part.splitlines() if not line.startswith("#")]
        results += zip(lines, play(lines, redis, redis), play(lines, here, elsewhere), strict=True)
    wrong = [f"{what}\n  Redis: {a}\n  ours:  {b}" for what, a, b in results if a != b]
    sys.exit("\n".join(wrong) or 0)


def main() -> None:
    with tempfile.TemporaryDirectory() as place:
        path = f"{place}/socket"
        command = [sys.argv[1], "--port", "0", "--unixsocket", path, "--save", ""]
        with subprocess.Popen(command, cwd=place, stdout=subprocess.PIPE, text=True) as server:
            try:
                next(line for line in server.stdout or [] if "ready to accept" in line.lower())
                compare(path, ("127.0.0.1", int(sys.argv[2])), ("127.0.0.1", int(sys.argv[3])))
            finally:
                server.kill()


if __name__ == "__main__":
    main()
