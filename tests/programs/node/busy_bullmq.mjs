// Adds and runs BullMQ's jobs until standard input ends: `node busy_bullmq.mjs PORT`.

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const { Queue, Worker } = createRequire(`${process.cwd()}/`)("bullmq");
const connection = { host: "127.0.0.1", port: Number(process.argv[2]) };
const queue = new Queue("moved", { connection, streams: { events: { maxLen: 200 } } });
const worker = new Worker("moved", async (job) => job.data, { connection, stalledInterval: 3.6e6 });
process.stdin.resume();
for (let job = 0; !process.stdin.readableEnded; job++) {
  await queue.add("note", { job }, { removeOnComplete: 50, delay: job % 2, priority: job % 3 });
  await sleep(10);
}
await worker.close();
await queue.close();
