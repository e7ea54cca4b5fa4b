"""arq: results, a unique job, a delay and a retry."""

import asyncio
from typing import Any

from arq import Retry, Worker, create_pool
from arq.connections import RedisSettings
from common import OTHER_URL, PATIENCE, URL


async def add(_: dict[str, Any], one: int, other: int) -> int:
    return one + other


async def flaky(context: dict[str, Any]) -> int:
    if context["job_try"] < 3:
        raise Retry(defer=0.1)
    return context["job_try"]


async def main() -> None:
    pool = await create_pool(RedisSettings.from_dsn(URL))
    jobs = [
        await pool.enqueue_job("add", 2, 3, _job_id="unique"),
        await pool.enqueue_job("add", 4, 5, _defer_by=0.5),
        await pool.enqueue_job("flaky"),
    ]
    assert await pool.enqueue_job("add", 0, 0, _job_id="unique") is None
    settings = RedisSettings.from_dsn(OTHER_URL)
    worker = Worker([add, flaky], redis_settings=settings, burst=True, poll_delay=0.05)
    await asyncio.wait_for(worker.main(), PATIENCE)
    assert [await job.result(PATIENCE) for job in jobs] == [5, 9, 3]
    assert await pool.queued_jobs() == []
    await worker.close()
    await pool.aclose()


asyncio.run(main())
