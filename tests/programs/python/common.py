"""What the Python programs share. Each is run as `use_NAME.py URL OTHER_URL`.

The URLs are those of two nodes, or twice that of one Redis. Workers use the second, so that jobs
and results cross from one node to another.
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

# Scales the programs `large_NAME.py`. At 1 they have the sizes of a busy site.
FACTOR = float(os.environ.get("CHAINRING_SIZE", "1"))

# The longest that anything is waited for, in seconds.
PATIENCE = round(120 * max(1, FACTOR))

# A worker has its own arguments, and imports the program again: it inherits the second URL.
URL = os.environ.get("WORKER_URL") or sys.argv[1]
OTHER_URL = os.environ.get("WORKER_URL") or sys.argv[2]


def sized(count: int) -> int:
    """Scales a count or a length."""
    return max(1, round(count * FACTOR))


def patient(url: str) -> str:
    """Makes redis-py wait for a long command. By default it gives up after 5 s."""
    return f"{url}?socket_timeout={PATIENCE}"


def until(what: str, holds: Callable[[], object], seconds: float = PATIENCE) -> None:
    """Waits until a condition holds."""
    end = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.05)


@contextmanager
def worker(module: str, *arguments: str) -> Iterator[None]:
    """Runs `python -m MODULE ARGUMENTS`, and at the end kills it with its children."""
    here = os.path.dirname(os.path.abspath(__file__))
    path = os.pathsep.join([here, *sys.path])
    environment = {**os.environ, "WORKER_URL": OTHER_URL, "PYTHONPATH": path}
    command = [sys.executable, "-m", module, *arguments]
    process = subprocess.Popen(command, env=environment, start_new_session=True)
    try:
        yield
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
