// BullMQ: results by events, priorities, a delay, retries, a failure and a flow.

import assert from "node:assert/strict";
import { load, otherUrl, url } from "./common.mjs";

const { FlowProducer, Queue, QueueEvents, Worker } = load("bullmq");
const [here, there] = [url, otherUrl].map((url) => ({ connection: { url } }));
const [queue, flows] = [new Queue("new", here), new FlowProducer(here)];
const events = new QueueEvents("new", { ...here, lastEventId: "0" });

const backoff = { type: "exponential", delay: 100 };
const jobs = [
  await queue.add("second", {}, { priority: 2 }),
  await queue.add("first", {}, { priority: 1 }),
  await queue.add("delayed", {}, { delay: 500 }),
  await queue.add("flaky", { failures: 2 }, { attempts: 3, backoff }),
];
const failing = await queue.add("failing", { failures: 9 }, { attempts: 2 });

const started = [];
async function work(job) {
  started.push(job.name);
  if (job.attemptsMade < job.data.failures) throw new Error("on purpose");
  if (job.name === "parent") return Object.values(await job.getChildrenValues()).sort();
  return `${job.name} ${job.attemptsMade}`;
}
const worker = new Worker("new", work, there);

const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
assert.deepEqual(results, ["second 0", "first 0", "delayed 0", "flaky 2"]);
assert.ok(started.indexOf("first") < started.indexOf("second"));
const delayed = await queue.getJob(jobs[2].id);
assert.ok(delayed.processedOn >= delayed.timestamp + 500);
await assert.rejects(failing.waitUntilFinished(events), /on purpose/);

const children = ["a", "b"].map((name) => ({ name, queueName: "new", data: {} }));
const flow = await flows.add({ name: "parent", queueName: "new", data: {}, children });
assert.deepEqual(await flow.job.waitUntilFinished(events), ["a 0", "b 0"]);
const { completed, failed, waiting, active } = await queue.getJobCounts();
assert.deepEqual([completed, failed, waiting, active], [7, 1, 0, 0]);
await Promise.all([worker, events, flows, queue].map((part) => part.close()));
