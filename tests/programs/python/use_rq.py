"""RQ with a worker process: results, a dependency, a delay, and a failure after a retry."""

from datetime import timedelta

from common import OTHER_URL, PATIENCE, URL, until, worker
from redis import Redis
from rq import Queue, Retry

queue = Queue(connection=Redis.from_url(URL))
first = queue.enqueue("operator.add", 2, 3)
second = queue.enqueue("operator.mul", 4, 5, depends_on=first)
delayed = queue.enqueue_in(timedelta(seconds=1), "operator.neg", 7)
failing = queue.enqueue("operator.truediv", 1, 0, retry=Retry(max=1))
assert (queue.count, second.get_status()) == (2, "deferred")

with worker("rq.cli", "worker", "--quiet", "--with-scheduler", "--url", OTHER_URL):
    jobs = [first, second, delayed]
    until("the jobs are done", lambda: all(job.is_finished for job in jobs))
    assert [job.latest_result(timeout=PATIENCE).return_value for job in jobs] == [5, 20, -7]
    until("the job has failed", lambda: failing.id in queue.failed_job_registry)
    assert "ZeroDivisionError" in failing.latest_result().exc_string
    failing.refresh()
    assert (failing.retries_left, queue.count) == (0, 0)
