"""Takes a cluster from one chain to two and back, while BullMQ, RQ and Celery work.

The cluster file has a chain of three stopped nodes. Producers and workers use the third, which is
restarted only for an upgrade. They are idle then, and the workers are restarted with it.

The head of the source or of the target is killed in each phase of a move. Then the nodes get zones,
and one is lost and replaced. Each job must run exactly once. The pause and the rates of a move are
only printed.
"""

import argparse
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import cycle, pairwise, product
from pathlib import Path

from faults import HERE, PROGRAMS, Cluster, count, kill, name, reaches, start
from redis import Redis

# Each framework's database, and the options that move its keys.
KEYS = {
    "bullmq": (0, ["--prefix", "bull:"]),
    "rq": (0, ["--prefix", "rq:"]),
    "celery": (1, ["--db", "1"]),
}
# The key that exists while a worker has a job.
ACTIVE = {"bullmq": "bull:jobs:active", "rq": "rq:wip:default", "celery": "unacked"}
QUEUES = {**PROGRAMS, "rq": [sys.executable, str(HERE / "python/jobs_rq.py")]}
PHASES = {
    "begin": lambda source, target: "Sending" in source["ownership"]["role"],
    "copy": lambda source, target: "Receiving" in target["ownership"]["role"],
    "seal": lambda source, target: "Sealed" in source["ownership"]["role"],
    "erase": lambda source, target: "Erasing" in source["ownership"]["role"],
}
OWN_NODE = 2
LARGE = "bull:large"


class Jobs:
    """A framework's producer and worker."""

    def __init__(self, stack: ExitStack, queue: str, address: str) -> None:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.queue, self.sent, self.done = queue, 0, folder / "done"
        self.done.touch()
        url = f"redis://{address}/{KEYS[queue][0]}"
        settings = {"BROKER_URL": url, "NODES": address, "DONE": str(self.done), "PARALLEL": "1"}
        environment, self.redis = {**os.environ, **settings}, Redis.from_url(url)
        self.start_worker = lambda: start(stack, [*QUEUES[queue], "work"], env=environment)
        self.worker = self.start_worker()
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL}
        self.producer = start(stack, [*QUEUES[queue], "produce"], env=environment, **pipes)

    def submit(self) -> None:
        if self.sent - count(self.done) < 50:
            self.producer.stdin.write(name(self.sent).encode())
            self.producer.stdin.flush()
            self.sent += 1

    def drain(self) -> None:
        assert reaches(lambda: count(self.done), self.sent), f"{self.queue} has lost a job"
        assert reaches(lambda: not self.redis.exists(ACTIVE[self.queue]), 1)

    def check(self) -> None:
        ran = sorted(self.done.read_text().splitlines(keepends=True))
        assert ran == list(map(name, range(self.sent))), f"{self.queue} has repeated a job"
        print(f"{self.queue}: {self.sent} jobs ran once each")


@contextmanager
def repeating(action: Callable[[], None]) -> Iterator[None]:
    stop = threading.Event()

    def repeat() -> None:
        while not stop.is_set():
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    yield
    assert thread.is_alive()
    stop.set()
    thread.join()


@contextmanager
def working(jobs: list[Jobs]) -> Iterator[None]:
    def submit() -> None:
        for each in jobs:
            each.submit()
        time.sleep(0.05)

    with repeating(submit):
        yield
    for each in jobs:
        each.drain()


class Operator:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.redis = Redis.from_url(f"redis://{cluster.addresses[OWN_NODE]}", socket_timeout=60)
        self.chain_of = dict.fromkeys(KEYS, 0)

    def command(self, *words: str) -> list[str]:
        return [self.cluster.program, *words, "--config", self.cluster.file]

    def run(self, *words: str) -> None:
        subprocess.run(self.command(*words), check=True, stdout=subprocess.DEVNULL)

    def restart(self, node: int) -> None:
        self.cluster.nodes[node].terminate()
        self.cluster.nodes[node].wait()
        self.cluster.restart(node)
        self.cluster.until_healthy()

    def upgrade(self, jobs: list[Jobs]) -> None:
        with working(jobs):
            for node in range(OWN_NODE):
                self.restart(node)
        for each in jobs:
            kill(each.worker)
        self.restart(OWN_NODE)
        for each in jobs:
            each.worker = each.start_worker()

    def chains(self) -> dict:
        return json.loads(self.redis.execute_command("CHAINRING CHAINS"))

    def add_chain(self) -> None:
        assert reaches(lambda: self.chains()["can_move"], 1)
        self.run("chains", "add")
        text = Path(self.cluster.file).read_text()
        self.cluster.addresses = re.findall(r'^resp = "(.*)"', text, re.MULTILINE)
        self.cluster.nodes += [self.cluster.start(node) for node in range(3, 6)]
        self.cluster.until_healthy()

    def give_zones(self) -> None:
        for node, zone in zip(range(len(self.cluster.nodes)), cycle("abc")):
            self.run("move", str(node + 1), "--zone", zone)
        self.cluster.until_healthy()

    def replace_first_node(self) -> None:
        kill(self.cluster.nodes[0])
        shutil.rmtree(Path(self.cluster.file).with_name("node-1"))
        # The command refuses until the chain has dropped the node.
        replace = self.command("replace", "1")
        assert reaches(lambda: subprocess.call(replace, stdout=subprocess.DEVNULL) == 0, 1, 1)
        self.cluster.nodes.append(self.cluster.start(len(self.cluster.nodes)))
        self.cluster.until_healthy()

    def head(self, chain: int) -> int:
        """Returns the chain's head, or its next node if that is the workers' own."""
        said = subprocess.run(self.command("status", "--json"), capture_output=True, check=False)
        nodes = json.loads(said.stdout)["chains"][chain]["nodes"]
        members = sorted(nodes, key=lambda node: node["role"] != "head")
        return next(node["node"] - 1 for node in members if node["node"] - 1 != OWN_NODE)

    def move(self, queue: str, phase: str | None = None, side: int = 0) -> bool:
        """Moves a framework's keys to the other chain. Says whether a head was killed."""
        source = self.chain_of[queue]
        self.chain_of[queue] = target = 1 - source
        victim, is_killed = self.head([source, target][side]), False
        command = self.command("chains", "move", "--to", str(target + 1), "--watch", "1")
        moving = subprocess.Popen([*command, *KEYS[queue][1]], stdout=subprocess.DEVNULL)
        while phase and not is_killed and moving.poll() is None:
            chains = self.chains()["chains"]
            if is_killed := all(chains) and PHASES[phase](chains[source], chains[target]):
                kill(self.cluster.nodes[victim])
                print(f"{queue} to chain {target + 1}: node {victim + 1} is killed at {phase}")
        assert moving.wait() == 0
        if is_killed:
            self.cluster.restart(victim)
        self.cluster.until_healthy()
        return is_killed

    def measure(self) -> None:
        """Moves BullMQ's keys beside two clients, of which one writes a key that moves."""
        times: dict[str, list[float]] = {"bull:probe": [], "probe": []}

        def write(key: str) -> None:
            self.redis.incr(key)
            times[key].append(time.monotonic())

        with repeating(lambda: write("bull:probe")), repeating(lambda: write("probe")):
            time.sleep(2)
            began, before = time.monotonic(), len(times["probe"]) / 2
            self.move("bullmq")
            ended = time.monotonic()
        assert [int(self.redis.get(key)) for key in times] == list(map(len, times.values()))
        moving, others = ([at for at in all if at > began] for all in times.values())
        pause = max(after - at for at, after in pairwise(moving))
        seconds = range(int(ended - began))
        rates = [sum(0 <= at - began - second < 1 for at in others) for second in seconds]
        print(f"a move of {ended - began:.1f} s: the moving keys paused for {pause:.3f} s")
        print(f"writes of another key in each second: {before:.0f} before, then", *rates)


def run(stack: ExitStack, options: argparse.Namespace) -> None:
    cluster = Cluster(stack, options.previous or options.chainring, options.cluster_file, None)
    cluster.until_healthy()
    operator, elements = Operator(cluster), range(options.elements)
    for first in elements[::5000]:
        operator.redis.hset(LARGE, mapping={at: at for at in elements[first : first + 5000]})
    jobs = [Jobs(stack, queue, cluster.addresses[OWN_NODE]) for queue in KEYS]
    with working(jobs):
        assert reaches(lambda: min(count(each.done) for each in jobs), 5)
    if options.previous:
        cluster.program = options.chainring
        operator.upgrade(jobs)
    with working(jobs):
        operator.add_chain()
        operator.measure()
        queues = cycle(["rq", "celery", "bullmq"])
        for phase, side in list(product(PHASES, [0, 1]))[:: options.step]:
            assert any(operator.move(next(queues), phase, side) for _ in range(30))
        for queue in [queue for queue, chain in operator.chain_of.items() if chain == 0]:
            operator.move(queue)
        operator.give_zones()
        operator.replace_first_node()
    # Nodes close their subscribers here, and Celery then queues its running job again.
    with working([each for each in jobs if each.queue != "celery"]):
        operator.run("chains", "remove", "2")
    for each in jobs:
        each.check()
    found = sorted(int(value) for _, value in operator.redis.hscan_iter(LARGE, count=5000))
    assert found == list(elements) and operator.redis.hlen(LARGE) == len(elements)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chainring")
    parser.add_argument("cluster_file")
    parser.add_argument("--previous", help="the release that the cluster is upgraded from")
    parser.add_argument("--elements", type=int, default=1_000_000, help="of the one large key")
    parser.add_argument("--step", type=int, default=1, help="make only one in so many of the kills")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with ExitStack() as stack:
        run(stack, parser.parse_args())


if __name__ == "__main__":
    main()
