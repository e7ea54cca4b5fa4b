"""redis_py_suite.py CHAINRING: runs redis-py's own tests against a new chain of three.

pip fetches them into a temporary directory. Exits with 1 if too few pass, or if one fails that has
no reason below.
"""

import collections
import contextlib
import importlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
from typing import Any
from unittest import mock

VERSION = "8.2.1"
FILES = ["commands", "pipeline", "scripting", "pubsub", "lock"]
# Some of the tests need no server.
FEWEST = 771

# Why tests fail, with a pattern for their names after `test_`.
REASONS = {
    "Users and passwords are set in the cluster file": (
        r"acl_(deluser|dryrun|getuser_setuser|list|log|setuser_\w+)|auth|client_kill_filter_by_user"
        r"|exec_error_in_pipeline_redacts_credentials"
    ),
    "Redis's replication, persistence and debugging commands are left out": (
        r"bgsave|lastsave|replicaof|client_(pause|pause_all|unpause)|latency_\w+|lolwut"
    ),
    "Reports on Redis's allocator are left out": r"memory_(malloc_)?stats.*",
    "Redis's settings for encodings and idle clients do not exist": (
        r"config_set|config_[gs]et_multi_params"
    ),
    "A subscriber may send any command, also in RESP2": r"subscriber_mode_rejects_regular_\w+",
    "READONLY is accepted, for clients in cluster mode": r"readonly_invalid_cluster_state",
    "INFO does not name an error code that is not text": r"info_with_non_utf8_errorstat",
}


class Outcomes:
    """A plugin of pytest. A test also fails if its set-up or its clean-up does."""

    def __init__(self) -> None:
        self.passed: set[str] = set()
        self.failed: set[str] = set()

    def pytest_runtest_logreport(self, report: Any) -> None:
        if report.failed:
            self.failed.add(report.nodeid)
            self.passed.discard(report.nodeid)
        elif report.passed and report.when == "call":
            self.passed.add(report.nodeid)


def run_tests(place: str, port: int) -> Outcomes:
    pip = [sys.executable, "-m", "pip", "--quiet"]
    for command in (
        [*pip, "download", "--no-deps", "--no-binary", "redis", f"redis=={VERSION}"],
        [*pip, "install", "--target", ".", "pytest", "pytest-asyncio", "pytest-timeout"],
        ["tar", "xf", f"redis-{VERSION}.tar.gz", "--strip-components=1"],
    ):
        subprocess.run(command, cwd=place, check=True)
    sys.path.insert(0, place)
    url, outcomes = f"redis://127.0.0.1:{port}/0", Outcomes()
    options = [f"tests/test_{name}.py" for name in FILES]
    options += [f"--redis-url={url}", f"--redis-mod-url={url}", "-q", "--tb=line"]
    options += ["-m", "not onlycluster and not redismod and not replica"]
    node = socket.getaddrinfo("127.0.0.1", port, type=socket.SOCK_STREAM)

    # Some tests name fixed ports. They must not reach a server that happens to be there.
    def resolve(_host: str, asked: int, *_options: int) -> object:
        if asked not in (port, 6379):
            raise ConnectionRefusedError
        return node

    with contextlib.chdir(place), mock.patch("socket.getaddrinfo", resolve):
        importlib.import_module("pytest").main(options, plugins=[outcomes])
    return outcomes


def main() -> None:
    with tempfile.TemporaryDirectory() as data, tempfile.TemporaryDirectory() as place:
        command = [sys.argv[1], "cluster", "chain", "--dir", data, "--resp-port", "0"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as cluster:
            try:
                line = next(line for line in cluster.stdout or [] if "node 1 at" in line)
                outcomes = run_tests(place, int(line.split(":")[1]))
            finally:
                cluster.send_signal(signal.SIGINT)
                cluster.communicate()
    by_reason = collections.defaultdict(list)
    for name in sorted(test.rpartition("::test_")[2] for test in outcomes.failed):
        known = (reason for reason, names in REASONS.items() if re.fullmatch(names, name))
        by_reason[next(known, None)].append(name)
    for reason, tests in by_reason.items():
        print(f"{len(tests):3} {reason or 'No known reason'}: {', '.join(tests)}")
    print(f"{len(outcomes.passed)} of {len(outcomes.passed | outcomes.failed)} tests pass")
    sys.exit(None in by_reason or len(outcomes.passed) < FEWEST)


if __name__ == "__main__":
    main()
