"""Runs Chainring or Valkey on the hosts. Host 1 has the head or the primary."""

import contextlib
import json
import os
import re
import socket
import struct
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable

from hosts import NODES, Hosts, ip, shared

PORT = 6379
VOLUME = struct.Struct("3q")  # as in volume.c
Figures = dict[str, float]


def until(holds: Callable[[], bool], seconds: float) -> bool:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with contextlib.suppress(OSError, KeyError, ValueError):  # a server is starting
            if holds():
                return True
        time.sleep(0.1)
    return False


class Load:
    """A run of load.c beside a node. That file lists the options and the figures."""

    def __init__(self, store: "Store", at: int = 1, **options: float) -> None:
        words = [f"{name}={value}" for name, value in {"wait": store.wait, **options}.items()]
        program = store.hosts.work / "load"
        self.process = store.hosts.spawn(at, program, ip(at), PORT, *words, stdout=subprocess.PIPE)

    def wait(self) -> Figures:
        figures: Figures = json.loads(self.process.communicate()[0])
        return figures

    def stop(self) -> Figures:
        self.process.terminate()
        return self.wait()


class Store(ABC):
    wait = 0  # the replicas that a client waits for, with WAIT

    def __init__(self, hosts: Hosts, program: str, name: str, count: int) -> None:
        self.hosts, self.program, self.name = hosts, program, name
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.volume = shared(hosts.data / "volume", VOLUME.size)
        self.set_volumes(sync_ms=0.2)
        self.create(NODES[:count])
        for node in NODES[:count]:
            self.start(node)
        if not until(self.is_whole, 60):
            raise TimeoutError(f"{name} did not start")

    @abstractmethod
    def create(self, nodes: tuple[int, ...]) -> None: ...

    @abstractmethod
    def join(self, node: int) -> None:
        """Prepares a further node, without starting it."""

    @abstractmethod
    def arguments(self, node: int) -> list[str]: ...

    @abstractmethod
    def is_whole(self) -> bool:
        """Whether every started node has the data."""

    def set_volumes(self, sync_ms: float, iops: int = 0) -> None:
        VOLUME.pack_into(self.volume, 0, int(sync_ms * 1e6), iops, 125 << 20)

    def start(self, node: int) -> None:
        work, data = self.hosts.work, self.hosts.data
        env = {**os.environ, "LD_PRELOAD": work / "volume", "VOLUME": data / "volume"}
        with (work / f"log-{node}").open("wb") as log:
            words = self.program, *self.arguments(node)
            self.nodes[node] = self.hosts.spawn(node, *words, stdout=log, stderr=log, env=env)

    def info(self, node: int, section: str) -> dict[str, str]:
        with socket.create_connection((ip(node), PORT), 10) as link, link.makefile("rb") as reply:
            link.sendall(f"INFO {section}\r\n".encode())
            text = reply.read(int(reply.readline()[1:])).decode()
        return dict(re.findall(r"(?m)^(\w+):(.*)\r", text))


class Chainring(Store):
    def run(self, node: int, words: str) -> str:
        with self.hosts.on(node):
            command = [self.program, *words.split()]
            return subprocess.run(
                command, cwd=self.hosts.data, text=True, check=True, capture_output=True
            ).stdout

    def create(self, nodes: tuple[int, ...]) -> None:
        hosts = " ".join(f"--host={ip(node)}" for node in nodes)
        plan = self.run(1, f"plan {self.name} --without-passwords {hosts}")
        # The buffers that Linux allows without a sysctl, whatever this machine has set.
        text = "socket-buffer = 212992\n" + re.sub(r"(?m)^dir = .*\n", "", plan)
        (self.hosts.data / "cluster.toml").write_text(text)
        self.run(1, "keygen")
        for node in nodes:
            self.run(node, f"init --id {node}")

    def join(self, node: int) -> None:
        self.run(node, f"join --udp {ip(node)}:7000 --resp {ip(node)}:{PORT}")

    def arguments(self, node: int) -> list[str]:
        return ["node", "--id", str(node)]

    def is_whole(self) -> bool:
        return all(
            len(info["chain" if self.name == "chain" else "members"].split()) == len(self.nodes)
            and info["ready"] == "yes"
            and info.get("view") != "joint"
            for info in (self.info(node, "chainring") for node in self.nodes)
        )


class Valkey(Store):
    wait = 2

    def create(self, nodes: tuple[int, ...]) -> None:
        for node in nodes:
            self.join(node)

    def join(self, node: int) -> None:
        (self.hosts.data / f"node-{node}").mkdir()

    def arguments(self, node: int) -> list[str]:
        words = f"""--bind {ip(node)} --dir node-{node} --protected-mode no --appendonly yes
            --appendfsync always --auto-aof-rewrite-percentage 0 --rdbcompression no
            --repl-diskless-sync-delay 0"""
        primary = ["--replicaof", ip(1), str(PORT)] if node > 1 else []
        return [*words.split(), "--save", "", *primary]

    def is_whole(self) -> bool:
        primary, *replicas = (self.info(node, "replication") for node in self.nodes)
        online = sum("state=online" in field for field in primary.values())
        return online == len(replicas) and all(it["master_link_status"] == "up" for it in replicas)
