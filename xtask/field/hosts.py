"""Hosts in network namespaces, joined by links.c. They reach only each other."""

import contextlib
import ctypes
import fcntl
import mmap
import os
import struct
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET, CLONE_NEWNS = 0x40000000, 0x20000
TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
NODES = (1, 2, 3, 4)
OPERATOR = 5  # This process's host, which has perfect links to all.
HOSTS, SETTINGS, COUNTERS = 8, struct.Struct("5q"), struct.Struct("3q")  # as in links.c
LINK_SIZE = SETTINGS.size + COUNTERS.size


@dataclass(frozen=True)
class Network:
    """Each direction of each link. A rate of 0 is unlimited."""

    rtt_ms: float = 0
    jitter_ms: float = 0
    loss_percent: float = 0
    mbit: float = 0
    queue_kb: float = 0


@dataclass
class Traffic:
    """What links were offered, and the packets that they delivered over 5 ms late."""

    packets: int
    bytes: int
    late: int


def ip(host: int) -> str:
    return f"10.77.0.{host}"


def checked(result: int) -> None:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def shared(path: Path, size: int) -> mmap.mmap:
    with path.open("w+b") as file:
        file.truncate(size)
        return mmap.mmap(file.fileno(), size)


def prepare(work: Path) -> None:
    """Compiles the C programs, and mounts a private tmpfs, so that a real disk adds no noise."""
    (work / "memory").mkdir(parents=True, exist_ok=True)
    for name, *flags in ["links"], ["load"], ["volume", "-shared", "-fPIC"]:
        source = Path(__file__).with_name(f"{name}.c")
        subprocess.run(["cc", "-O2", *flags, "-o", work / name, source], check=True)
    checked(LIBC.unshare(CLONE_NEWNET | CLONE_NEWNS))
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=12g", "tmpfs", work / "memory"], check=True)


class Hosts:
    """`work` holds the compiled programs and the logs, and `data` the stores."""

    def __init__(self, work: Path, data: Path) -> None:
        self.work, self.data = work, data
        self.network = Network()
        self.spaces: dict[int, int] = {}
        self.processes: list[subprocess.Popen[bytes]] = []
        devices = [self.create(host) for host in (*NODES, OPERATOR)]
        self.table = shared(data / "links", HOSTS * HOSTS * LINK_SIZE)
        self.spawn(OPERATOR, work / "links", data / "links", *devices, pass_fds=devices)
        for device in devices:
            os.close(device)

    def create(self, host: int) -> int:
        """Enters a new namespace, and returns its TUN device."""
        checked(LIBC.unshare(CLONE_NEWNET))
        self.spaces[host] = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"link0", IFF_TUN_NO_PI))
        commands = f"""link set lo up
            address add {ip(host)}/32 dev link0
            link set link0 mtu 1500 txqueuelen 10000 up
            route add {ip(0)}/29 dev link0 congctl cubic\n"""
        subprocess.run(["ip", "-batch", "-"], check=True, text=True, input=commands)
        # Linux's usual values, for this namespace only.
        Path("/proc/sys/net/ipv4/tcp_rmem").write_text("4096 131072 6291456")
        return device

    @contextlib.contextmanager
    def on(self, host: int) -> Iterator[None]:
        checked(LIBC.setns(self.spaces[host], CLONE_NEWNET))
        try:
            yield
        finally:
            checked(LIBC.setns(self.spaces[OPERATOR], CLONE_NEWNET))

    def spawn(self, host: int, *words: object, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a process that ends with this one."""
        command = ["setpriv", "--pdeathsig", "KILL", *map(str, words)]
        with self.on(host):
            self.processes.append(subprocess.Popen(command, cwd=self.data, **options))
        return self.processes[-1]

    def shape(self, network: Network) -> None:
        self.network = network
        times = network.rtt_ms / 2 * 1e6, network.jitter_ms * 1e6
        values = *times, network.loss_percent * 1e4, network.mbit * 1e6, network.queue_kb * 1e3
        for at in offsets(NODES):
            SETTINGS.pack_into(self.table, at, *map(int, values))

    def traffic(self, to: tuple[int, ...] = NODES) -> Traffic:
        rows = [COUNTERS.unpack_from(self.table, at + SETTINGS.size) for at in offsets(to)]
        return Traffic(*map(sum, zip(*rows, strict=True)))

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        for space in self.spaces.values():
            os.close(space)


def offsets(targets: tuple[int, ...]) -> list[int]:
    """Where the table has the links from any node to these."""
    return [(source * HOSTS + target) * LINK_SIZE for source in NODES for target in targets]
