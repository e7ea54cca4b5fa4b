// Bull: results, priorities, a delay, retries and a failure.

import assert from "node:assert/strict";
import { load, otherUrl, until, url } from "./common.mjs";

const Queue = load("bull");
const [queue, worker] = [new Queue("old", url), new Queue("old", otherUrl)];

const jobs = [
  await queue.add({ name: "second" }, { priority: 2 }),
  await queue.add({ name: "first" }, { priority: 1 }),
  await queue.add({ name: "delayed" }, { delay: 500, priority: 3 }),
  await queue.add({ name: "flaky", failures: 2 }, { attempts: 3, backoff: 100, priority: 3 }),
];
const failing = await queue.add({ name: "failing", failures: 9 }, { attempts: 2, priority: 3 });

const started = [];
worker.process(async ({ data, attemptsMade }) => {
  started.push(data.name);
  if (attemptsMade < data.failures) throw new Error("on purpose");
  return `${data.name} ${attemptsMade}`;
});
const results = await Promise.all(jobs.map((job) => job.finished()));
assert.deepEqual(results, ["second 0", "first 0", "delayed 0", "flaky 2"]);
assert.deepEqual(started.slice(0, 2), ["first", "second"]);
const delayed = await queue.getJob(jobs[2].id);
assert.ok(delayed.processedOn >= delayed.timestamp + 500);
await until(() => failing.isFailed());
const { completed, failed, waiting, active } = await queue.getJobCounts();
assert.deepEqual([completed, failed, waiting, active], [4, 1, 0, 0]);
await Promise.all([queue.close(), worker.close()]);
