"""Runs jobs through a queue while nodes are killed, frozen and cut off. No job may be lost.

    faults.py CHAINRING CLUSTER_FILE celery|bullmq JOBS [--parallel N] [--any-node] [--links PORT]

It starts the nodes of the cluster file itself. A producer reads the names of jobs from its input,
and prints each name when the library has acknowledged the job. A worker appends the names of the
jobs that it runs to a file. So the store under test holds neither record.

Nodes are cut off only with --links. Node N then runs with the file cluster-N.toml beside the
cluster file, which leads its datagrams through links. Whoever listens at that port of 127.0.0.1
takes the lines `cut N` and `mend N` for these links.

Celery pops a job with BRPOP and records it as reserved with a later command. A worker whose
connection breaks between the two loses the job, whatever the server. So Celery's worker connects
to the last node, and only the others fail. With --any-node it uses sentinels, and any node fails.
"""

import argparse
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
PROGRAMS = {
    "celery": [sys.executable, str(HERE / "python/jobs_celery.py")],
    "bullmq": ["node", str(HERE / "node/jobs_bullmq.mjs")],
}
# The longest that anything is waited for without progress, in seconds.
PATIENCE = 120


def name(job: int) -> str:
    """All names have one length, so the size of a file says how many it has."""
    return f"job-{job:09}\n"


def count(file: Path) -> int:
    return file.stat().st_size // len(name(0))


def reaches(measure: Callable[[], int], goal: int, pause: float = 0.01) -> bool:
    """Waits for as long as a number grows towards its goal."""
    last, since = -1, time.monotonic()
    while (now := measure()) < goal:
        if now > last:
            last, since = now, time.monotonic()
        if time.monotonic() - since > PATIENCE:
            return False
        time.sleep(pause)
    return True


def kill(process: subprocess.Popen) -> None:
    if process.returncode is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def start(stack: ExitStack, command: list[str], **options: Any) -> subprocess.Popen:
    """Starts a process, which is killed with its children when the stack closes."""
    process = subprocess.Popen(command, start_new_session=True, **options)
    stack.callback(kill, process)
    return process


class Cluster:
    """The processes of the nodes, which are counted from 0."""

    def __init__(self, stack: ExitStack, program: str, file: str, links: int | None) -> None:
        self.stack, self.program, self.file = stack, program, file
        self.links = None
        if links:
            self.links = stack.enter_context(socket.create_connection(("127.0.0.1", links)))
        self.addresses = re.findall(r'^resp = "(.*)"', Path(file).read_text(), re.MULTILINE)
        self.nodes = [self.start(node) for node in range(len(self.addresses))]

    def start(self, node: int) -> subprocess.Popen:
        file = Path(self.file).with_name(f"cluster-{node + 1}.toml") if self.links else self.file
        command = [self.program, "node", "--config", str(file), "--id", str(node + 1)]
        return start(self.stack, command, stdout=subprocess.DEVNULL)

    def restart(self, node: int) -> None:
        self.nodes[node] = self.start(node)

    def until_healthy(self) -> None:
        def is_healthy() -> bool:
            command = [self.program, "status", "--config", self.file]
            return subprocess.run(command, capture_output=True, check=False).returncode == 0

        assert reaches(is_healthy, 1, pause=0.2), "the cluster does not become healthy"

    def clients(self, node: int) -> int:
        host, port = self.addresses[node].rsplit(":", 1)
        with socket.create_connection((host, int(port)), PATIENCE) as connection:
            connection.sendall(b"INFO clients\r\nQUIT\r\n")
            info = connection.makefile().read()
        return int(re.findall(r"connected_clients:(\d+)", info)[0])


def fail(cluster: Cluster, fault: str, node: int, goes_on: Callable[[], None]) -> None:
    """Causes a fault, waits for the work to go on, and repairs the cluster."""
    if fault == "freeze":
        cluster.nodes[node].send_signal(signal.SIGSTOP)
        goes_on()
        cluster.nodes[node].send_signal(signal.SIGCONT)
    elif fault == "cut":
        cluster.links.sendall(f"cut {node + 1}\n".encode())
        goes_on()
        cluster.links.sendall(f"mend {node + 1}\n".encode())
    elif fault == "kill":
        kill(cluster.nodes[node])
        goes_on()
        cluster.restart(node)
    else:
        for process in cluster.nodes:
            process.kill()
        for each, process in enumerate(cluster.nodes):
            process.wait()
            cluster.restart(each)
        goes_on()
    cluster.until_healthy()


def run(stack: ExitStack, options: argparse.Namespace) -> int:
    """Returns the number of lost jobs."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    enqueued, done = folder / "enqueued", folder / "done"
    done.touch()
    cluster = Cluster(stack, options.chainring, options.cluster_file, options.links)
    cluster.until_healthy()
    environment = {**os.environ, "NODES": ",".join(cluster.addresses), "DONE": str(done)}
    victims, kinds = list(range(len(cluster.nodes))), ["kill", "freeze", "kill all"]
    if options.links:
        kinds.insert(1, "cut")
    if options.queue == "celery" and not options.any_node:
        environment["WORKER_NODE"] = cluster.addresses[victims.pop()]
        kinds.remove("kill all")
    program = PROGRAMS[options.queue]
    environment["PARALLEL"] = str(options.parallel)
    # A worker of Celery fetches one job at a time, whatever its concurrency.
    for _ in range(options.parallel if options.queue == "celery" else 1):
        start(stack, [*program, "work"], env=environment)
    pipes = {"stdin": subprocess.PIPE, "stdout": stack.enter_context(enqueued.open("w"))}
    producer = start(stack, [*program, "produce"], env=environment, **pipes)

    def submit(jobs: range) -> None:
        producer.stdin.write("".join(map(name, jobs)).encode())
        producer.stdin.flush()

    def until(file: Path, goal: int) -> None:
        assert reaches(lambda: count(file), goal), f"only {count(file)} jobs are {file.name}"

    began, rounds = time.monotonic(), max(len(kinds), options.jobs // 1000)
    for number in range(rounds):
        jobs = range(options.jobs * number // rounds, options.jobs * (number + 1) // rounds)
        half = len(jobs) // 2

        def goes_on(jobs: range = jobs) -> None:
            until(enqueued, jobs.stop)
            until(done, jobs.stop - len(jobs) // 4)

        # The fault comes when the producer and the worker are both busy.
        submit(jobs[:half])
        until(done, jobs.start + half // 4)
        fault, victim = kinds[number % len(kinds)], max(victims, key=cluster.clients)
        submit(jobs[half:])
        until(enqueued, jobs.start + half + 1)
        what = fault if fault == "kill all" else f"{fault} node {victim + 1}"
        print(f"{what} at {count(enqueued)} enqueued, {count(done)} run", flush=True)
        fail(cluster, fault, victim, goes_on)

    acknowledged = set(enqueued.read_text().split())
    assert len(acknowledged) == options.jobs
    reaches(lambda: len(set(done.read_text().split())), options.jobs, pause=0.2)
    ran = done.read_text().split()
    lost = sorted(acknowledged - set(ran))
    print(
        f"{options.queue}: {len(acknowledged)} jobs acknowledged, {rounds} faults, "
        f"{len(ran) - len(set(ran))} repeated runs, {time.monotonic() - began:.0f} s, "
        f"{len(lost)} lost",
        *lost[:20],
    )
    return len(lost)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chainring")
    parser.add_argument("cluster_file")
    parser.add_argument("queue", choices=PROGRAMS)
    parser.add_argument("jobs", type=int)
    parser.add_argument("--parallel", type=int, default=2, help="jobs sent and fetched at a time")
    parser.add_argument("--any-node", action="store_true", help="Celery's workers' nodes fail too")
    parser.add_argument("--links", type=int, metavar="PORT", help="where links are cut")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with ExitStack() as stack:
        sys.exit(1 if run(stack, parser.parse_args()) else 0)


if __name__ == "__main__":
    main()
