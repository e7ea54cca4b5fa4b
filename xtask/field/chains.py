#!/usr/bin/env python3
"""Measures what a write costs the busiest node of 1 and of 4 chains. See docs/operating/growing.md.

It needs Linux and `redis-benchmark`. All nodes share this machine, so it counts CPU time and bytes,
and no rate.
"""

import argparse
import os
import re
import statistics
import subprocess
import tempfile
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

KEYS = 100_000

# A node's process and its port for clients.
Node = tuple[int, str]


@contextmanager
def cluster(program: str, chains: int) -> Iterator[list[Node]]:
    with tempfile.TemporaryDirectory() as folder:
        shape = ["--nodes", str(3 * chains), "--chains", str(chains), "--cluster-mode"]
        create = [program, "cluster", "chain", "--only-init", "--resp-port", "0", "--dir", folder]
        subprocess.run([*create, *shape], check=True, capture_output=True)
        file = Path(folder, "cluster.toml")
        tables, config = tomllib.loads(file.read_text())["node"], ["--config", str(file)]
        commands = [[program, "node", "--id", str(table["id"]), *config] for table in tables]
        quiet = subprocess.DEVNULL
        nodes = [subprocess.Popen(command, stdout=quiet, stderr=quiet) for command in commands]
        try:
            wait = [program, "status", "--wait", "healthy", *config]
            subprocess.run(wait, check=True, capture_output=True)
            ports = [table["resp"].rsplit(":", 1)[1] for table in tables]
            yield [(node.pid, port) for node, port in zip(nodes, ports, strict=True)]
        finally:
            for node in nodes:
                node.kill()
                node.wait()


def used(node: Node) -> tuple[float, float]:
    """Returns a node's CPU time in microseconds, and the bytes that it has sent to other nodes."""
    ticks = Path(f"/proc/{node[0]}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
    info = subprocess.check_output(["redis-cli", "-p", node[1], "INFO", "everything"], text=True)
    sent = int(re.findall(r"^bytes_sent:(\d+)", info, re.MULTILINE)[0])
    return sum(map(int, ticks)) * 1e6 / os.sysconf("SC_CLK_TCK"), sent


def measure(chains: int, options: argparse.Namespace) -> list[float]:
    """Returns the highest CPU time and the most bytes of any node, for each write."""
    with cluster(options.program, chains) as nodes:
        load = ["redis-benchmark", "-p", nodes[0][1], "-t", "set", "-d", "100"]
        load += ["-c", str(options.clients), "-P", str(options.pipeline), "-n", str(options.writes)]
        # With --cluster, `-r` counts the keys of each master.
        load += ["-r", str(KEYS // chains)] + (["--cluster"] if chains > 1 else [])
        subprocess.run(load, check=True, capture_output=True)  # creates the keys
        before = [used(node) for node in nodes]
        subprocess.run(load, check=True, capture_output=True)
        spent = list(zip(before, map(used, nodes), strict=True))
        count = ["redis-cli", "-p", nodes[0][1]]
        keys = subprocess.check_output(count, input="CHAINRING ALLCHAINS\nDBSIZE\n", text=True)
        if not 0.9 * KEYS < int(keys.split()[-1]) <= KEYS:
            raise SystemExit(f"the load has not made about {KEYS} keys: use redis-benchmark 7.0")
    return [max(new[at] - old[at] for old, new in spent) / options.writes for at in (0, 1)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--writes", type=int, default=1_000_000)
    parser.add_argument("--clients", type=int, default=48)
    parser.add_argument("--pipeline", type=int, default=16)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    rounds = [[measure(it, options) for it in (1, 4)] for _ in range(options.rounds)]
    for chains, results in zip((1, 4), zip(*rounds, strict=True), strict=True):
        micros, sent = (statistics.median(column) for column in zip(*results, strict=True))
        print(f"chains: {chains}; the busiest node, for each write: {micros:.2f} µs, {sent:.0f} B")
    print("CPU time with 4 over 1:", *(f"{four[0] / one[0]:.2f}" for one, four in rounds))


if __name__ == "__main__":
    main()
