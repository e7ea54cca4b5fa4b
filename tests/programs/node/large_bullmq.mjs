// BullMQ's housekeeping on large queues, a large flow and a large result.

import assert from "node:assert/strict";
import { load, otherUrl, sized, until, url } from "./common.mjs";

const { FlowProducer, Queue, Worker } = load("bullmq");
const [here, there] = [url, otherUrl].map((url) => ({ connection: { url } }));
const [queue, flows] = [new Queue("large", here), new FlowProducer(here)];
const jobs = (length) => Array.from({ length }, () => ({ name: "job", queueName: "large" }));

async function fill(count) {
  for (let left = count; left > 0; left -= 1000) await queue.addBulk(jobs(Math.min(left, 1000)));
}

async function workOff() {
  const work = async (job) => "r".repeat(job.data?.length ?? 1);
  const worker = new Worker("large", work, { ...there, concurrency: 50 });
  const open = ["waiting", "active", "waiting-children"];
  await until(async () => (await queue.getJobCountByTypes(...open)) === 0);
  await worker.close();
  assert.equal(await queue.getFailedCount(), 0);
}

// A retention is set on a queue that has kept all its jobs.
await fill(sized(5000));
await workOff();
const last = await queue.add("job", { length: sized(2_000_000) }, { removeOnComplete: 10 });
await workOff();
assert.equal(await queue.getCompletedCount(), 10);
assert.equal((await queue.getJob(last.id)).returnvalue.length, sized(2_000_000));

await flows.add({ ...jobs(1)[0], children: jobs(sized(1000)) });
await fill(sized(4000));
await workOff();
assert.equal((await queue.clean(0, 0)).length, 11 + sized(1000) + sized(4000));

await fill(sized(3000));
await queue.drain();
assert.equal(await queue.count(), 0);

const [oldest, half] = [await queue.add("oldest", {}), sized(100_000)];
await fill(half);
const middle = await queue.add("middle", {});
await fill(half);
assert.equal(await middle.getState(), "waiting");
await Promise.all([middle.remove(), oldest.remove()]);
assert.equal((await queue.clean(0, 100, "wait")).length, 100);
assert.equal(await queue.count(), 2 * half - 100);
await queue.obliterate();
assert.equal(await queue.count(), 0);
assert.equal(await queue.getJob(String(Number(middle.id) + 1)), undefined);

await Promise.all([queue.close(), flows.close()]);
