#!/usr/bin/env python3
"""Measures Chainring beside Valkey on simulated networks and volumes. See docs/performance.md."""

import argparse
import contextlib
import math
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from hosts import Hosts, Network, ip, prepare
from stores import Chainring, Figures, Load, Store, Valkey, until

KEY = 16
OTHER_KEYS = 10**8
RIVAL_PORT = 5001
ZONES = Network(rtt_ms=1, jitter_ms=0.05, mbit=1000, queue_kb=2000)
NETWORKS = {
    "direct": Network(),
    "zones": ZONES,
    "regions": Network(rtt_ms=30, jitter_ms=0.3, mbit=1000, queue_kb=4000),
    "80ms": Network(rtt_ms=80, jitter_ms=0.5, mbit=1000, queue_kb=10000),
    "narrow": Network(rtt_ms=2, mbit=100, queue_kb=64),
    "loss1": replace(ZONES, loss_percent=1),
    "loss5": replace(ZONES, loss_percent=5),
}
Options = argparse.Namespace


def pages(store: Store, options: Options) -> Figures:
    """32 clients write 16 KiB."""
    before = store.hosts.traffic().bytes
    done = Load(store, clients=32, size=16384, keys=1000, seconds=options.seconds).wait()
    wire = (store.hosts.traffic().bytes - before) / max(2 * done["ok"] * (KEY + 16384), 1)
    return {"writes/s": done["rate"], "wire bytes/useful byte": wire, "errors": done["errors"]}


def pipelines(store: Store, options: Options) -> Figures:
    """50 clients write with pipelines of 16."""
    done = Load(store, clients=50, pipeline=16, keys=100_000, seconds=options.seconds).wait()
    return {"writes/s": done["rate"], "errors": done["errors"]}


def large(store: Store, _: Options) -> Figures:
    """One value of 32 MiB."""
    done = Load(store, size=32 << 20, total=1, seconds=60).wait()
    return {"seconds": done["p50"] / 1000 if done["ok"] else math.inf, "errors": done["errors"]}


def latency(store: Store, options: Options) -> Figures:
    """200 small writes a second."""
    done = Load(store, rate=200, clients=200, seconds=2 * options.seconds).wait()
    return {"p50 ms": done["p50"], "p99 ms": done["p99"], "errors": done["errors"]}


def fairness(store: Store, options: Options) -> Figures:
    """A TCP flow shares a link with 32 clients that write 16 KiB."""
    writes = Load(store, clients=32, size=16384, keys=1000, seconds=math.inf)
    mbit = rival(store.hosts, 2 * options.seconds)
    done = writes.stop()
    return {"TCP's Mbit/s": mbit, "writes/s": done["rate"], "errors": done["errors"]}


def rival(hosts: Hosts, seconds: float) -> float:
    """Returns the Mbit/s of one TCP flow from host 1 to host 2."""
    with hosts.on(2):
        server = socket.create_server((ip(2), RIVAL_PORT))
    with hosts.on(1):
        sender = socket.create_connection((ip(2), RIVAL_PORT), timeout=20)

    def send() -> None:
        with contextlib.suppress(OSError):
            while True:
                sender.send(bytes(65536))

    with server, sender, server.accept()[0] as receiver:
        thread = threading.Thread(target=send, daemon=True)
        thread.start()
        receiver.settimeout(0.1)
        count, end = 0, time.monotonic() + seconds
        while time.monotonic() < end:
            with contextlib.suppress(TimeoutError):
                count += len(receiver.recv(1 << 20))
            time.sleep(0.002)
        sender.shutdown(socket.SHUT_RDWR)
        thread.join()
    return count * 8 / seconds / 1e6


def fill(store: Store, keys: int, size: int) -> None:
    network = store.hosts.network
    store.hosts.shape(Network())
    depth = 200_000 // size
    load = Load(
        store, pipeline=depth, mset=1, size=size, keys=keys, total=keys, in_order=1, seconds=900
    )
    if load.wait()["ok"] < keys:
        raise OSError("the store did not take all keys")
    store.hosts.shape(network)


def join(store: Store, options: Options) -> Figures:
    """A fourth node joins a store of --mb MB, under 20 writes a second. It gets a minute."""
    fill(store, options.mb * 100, 10_000)
    writes = Load(store, rate=20, size=1000, clients=200, keys=50, first=OTHER_KEYS, seconds=600)
    store.join(4)
    store.start(4)
    began = time.monotonic()
    took = time.monotonic() - began if until(store.is_whole, 60) else math.inf
    sent = store.hosts.traffic(to=(4,)).bytes / (options.mb * 1e6)
    return {"seconds": took, "bytes sent/stored byte": sent, "errors": writes.stop()["errors"]}


def hot(store: Store, options: Options) -> Figures:
    """A client at each node writes the same key."""
    places = [1 if isinstance(store, Valkey) else node for node in store.nodes]
    loads = [Load(store, at, keys=1, seconds=2 * options.seconds) for at in places]
    done = [load.wait() for load in loads]
    return {"writes/s": sum(it["rate"] for it in done), "errors": sum(it["errors"] for it in done)}


def size(store: Store, options: Options) -> Figures:
    """One node with --keys keys on the real disk: as many random writes, and then 3,000 IOPS."""

    def written() -> int:
        # `write_bytes` would count a whole large folio for each page that is written.
        words = Path(f"/proc/{store.nodes[1].pid}/io").read_text().split()
        return int(words[words.index("wchar:") + 1])

    def is_quiet() -> bool:
        before = written()
        time.sleep(5)
        return written() - before < 1 << 20

    keys, store.wait = options.keys, 0
    store.set_volumes(sync_ms=0)
    fill(store, keys, 100)
    until(is_quiet, 120)
    before = written()
    fast = Load(store, clients=50, pipeline=16, keys=keys, total=keys, seconds=900).wait()
    until(is_quiet, 120)
    cost = (written() - before) / max(fast["ok"], 1)
    store.set_volumes(sync_ms=2, iops=3000)
    reads = Load(store, reads=1, rate=200, clients=100, keys=keys, seconds=math.inf)
    slow = Load(store, clients=50, pipeline=16, keys=keys, seconds=60 * options.seconds).wait()
    read = reads.stop()
    return {
        "disk bytes/write": cost,
        "writes/s at 3,000 IOPS": slow["rate"],
        "longest pause of reads, ms": read["pause_ms"],
        "errors": fast["errors"] + slow["errors"] + read["errors"],
    }


Test = Callable[[Store, Options], Figures]

# Each test's default networks and stores.
PLAN: dict[Test, tuple[str, str]] = {
    pages: ("zones,regions,80ms,narrow", "chain,valkey"),
    pipelines: ("zones,80ms", "chain,valkey"),
    large: ("regions", "chain,valkey"),
    latency: ("loss1", "chain,valkey"),
    fairness: ("narrow", "chain,ring,valkey"),
    join: ("80ms", "chain,valkey"),
    hot: ("regions", "ring"),
    size: ("direct", "chain"),
}
TESTS = {test.__name__: test for test in PLAN}
STORES = ("chain", "ring", "valkey")


def program(store: str, options: Options) -> str:
    option = "valkey" if store == "valkey" else "chainring"
    found = shutil.which(str(vars(options)[option]))
    if not found:
        sys.exit(f"there is no program {vars(options)[option]}; name it with --{option}")
    return os.path.abspath(found)


def measure(test: Test, network: Network, name: str, options: Options) -> Figures:
    """Runs a test on a new cluster."""
    parent, count = (options.dir, 1) if test is size else (options.dir / "memory", 3)
    with (
        tempfile.TemporaryDirectory(dir=parent) as data,
        contextlib.closing(Hosts(options.dir, Path(data))) as hosts,
    ):
        hosts.shape(replace(network, loss_percent=0))
        kind = Valkey if name == "valkey" else Chainring
        store = kind(hosts, program(name, options), name, count)
        Load(store, rate=20, clients=10, size=2000, first=OTHER_KEYS, seconds=1.5).wait()
        hosts.shape(network)
        figures = test(store, options)
        traffic = hosts.traffic()
        if traffic.late > 0.02 * traffic.packets:
            late = f"{traffic.late / traffic.packets:.0%} of the packets were over 5 ms late"
            print(f"warning: {test.__name__} of {name}: {late}", file=sys.stderr)
        return figures


def compare(test: Test, network: str, stores: list[str], options: Options) -> None:
    """Prints a row for each figure: the median of the rounds, or the sum of their errors."""
    rounds = [
        {name: measure(test, NETWORKS[network], name, options) for name in stores}
        for _ in range(options.rounds)
    ]
    for figure in rounds[0][stores[0]]:
        row: Figures = {}
        for name in stores:
            values = [it[name][figure] for it in rounds]
            row[name] = sum(values) if figure == "errors" else statistics.median(values)
            if math.inf in values:
                row[name] = math.inf
        if figure == "errors" and not any(row.values()):
            continue
        if "chain" in row and row.get("valkey") and math.inf not in (row["chain"], row["valkey"]):
            row["ratio"] = row["chain"] / row["valkey"]
        cells = [cell(row.get(name)) for name in (*STORES, "ratio")]
        print("|", " | ".join([test.__name__, network, figure, *cells]), "|", flush=True)


def cell(value: float | None) -> str:
    if value is None:
        return ""
    return "unfinished" if value == math.inf else f"{value:,.{2 if value < 100 else 0}f}"


def parse() -> Options:
    tests = "\n".join(f"  {name:11}{test.__doc__}" for name, test in TESTS.items())
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog=f"tests:\n{tests}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    lists = {"tests": list(TESTS), "networks": list(NETWORKS), "stores": list(STORES)}
    for name, known in lists.items():
        parser.add_argument(name, nargs="?", help=f"any of {','.join(known)}")
    for name, default, meaning in [
        ("chainring", "target/release/chainring", "the program to measure"),
        ("valkey", "valkey-server", "the program to compare with"),
        ("dir", Path("target/field"), "for the logs, and the store of `size`"),
        ("rounds", 3, "runs of each store, in turn"),
        ("seconds", 3.0, "the length of the shortest loads; the others grow with it"),
        ("mb", 20, "for `join`"),
        ("keys", 5_000_000, "for `size`"),
    ]:
        meaning += f" (default: {default})"
        parser.add_argument(f"--{name}", type=type(default), default=default, help=meaning)
    options = parser.parse_args()
    for name, known in lists.items():
        if vars(options)[name] and set(vars(options)[name].split(",")) - set(known):
            parser.error(f"the {name} are {','.join(known)}")
    if min(options.rounds, options.seconds, options.mb, options.keys) <= 0:
        parser.error("numbers must be above 0")
    options.dir = options.dir.resolve()
    return options


def main() -> None:
    options = parse()
    if os.geteuid() != 0:
        sys.exit("network namespaces need root; `chainring bench --network` does not")
    prepare(options.dir)
    print("| test | network | figure | chain | ring | Valkey | chain / Valkey |")
    print("|---|---|---|--:|--:|--:|--:|", flush=True)
    for name in options.tests.split(",") if options.tests else TESTS:
        networks, stores = PLAN[TESTS[name]]
        for network in (options.networks or networks).split(","):
            try:
                compare(TESTS[name], network, (options.stores or stores).split(","), options)
            except subprocess.CalledProcessError as error:
                sys.exit(f"{error} {error.stderr or ''}")
            except (OSError, ValueError) as error:
                sys.exit(f"{name} on {network} failed: {error}; the logs are in {options.dir}")


if __name__ == "__main__":
    main()
