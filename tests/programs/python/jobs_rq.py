"""RQ's producer and worker for growing.py: `jobs_rq.py produce|work`."""

import os
import sys

from redis import Redis
from rq import Queue, SimpleWorker


def note(job: str) -> None:
    with open(os.environ["DONE"], "a") as done:
        done.write(job)


if __name__ == "__main__":
    connection = Redis.from_url(os.environ["BROKER_URL"])
    queue = Queue(connection=connection)
    if sys.argv[1] == "work":
        SimpleWorker([queue], connection=connection).work(logging_level="WARNING")
    else:
        for job in sys.stdin:
            queue.enqueue("jobs_rq.note", job)
            print(job, end="", flush=True)
