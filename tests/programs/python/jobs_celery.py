"""Celery's producer and worker for faults.py and growing.py: `jobs_celery.py produce|work`."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from celery import Celery
from kombu.exceptions import OperationalError
from redis.exceptions import RedisError

app = Celery()
app.conf.task_acks_late = True
# A job that a worker has reserved and not acknowledged returns to the queue after this time.
restoring = {"visibility_timeout": 10, "unacked_restore_interval": 1, "unacked_restore_throttle": 1}

if "BROKER_URL" in os.environ:
    app.conf.broker_url = os.environ["BROKER_URL"]
elif sys.argv[1] == "work" and "WORKER_NODE" in os.environ:
    app.conf.broker_url = f"redis://{os.environ['WORKER_NODE']}"
    app.conf.broker_transport_options = restoring
else:
    app.conf.broker_url = ";".join(f"sentinel://{node}" for node in os.environ["NODES"].split(","))
    app.conf.broker_transport_options = {
        "master_name": "mymaster",
        "sentinel_kwargs": {"socket_timeout": 1},
        "socket_timeout": 4,
        "health_check_interval": 4,
        **restoring,
    }


@app.task(name="note")
def note(job: str) -> None:
    with open(os.environ["DONE"], "a") as done:
        done.write(job)


def enqueue(job: str) -> None:
    while True:
        try:
            note.delay(job)
            os.write(sys.stdout.fileno(), job.encode())
            return
        except (OperationalError, RedisError) as error:
            print(f"{job.strip()} is sent again: {error}", file=sys.stderr)
            time.sleep(0.2)


if sys.argv[1] == "work":
    options = ["--concurrency=1", "--without-mingle", f"--hostname={os.getpid()}@test"]
    app.worker_main(["--quiet", "worker", *options])
else:
    # The first job sets the application up, which threads must not do at once.
    enqueue(sys.stdin.readline())
    with ThreadPoolExecutor(int(os.environ["PARALLEL"])) as pool:
        list(pool.map(enqueue, sys.stdin))
