// BullMQ's producer and worker for faults.py and growing.py: `node jobs_bullmq.mjs produce|work`.

import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const { Queue, Worker } = createRequire(`${process.cwd()}/`)("bullmq");
const sentinels = process.env.NODES.split(",").map((node) => {
  const [host, port] = node.split(":");
  return { host, port: Number(port) };
});
const timeouts = { sentinelCommandTimeout: 1000, socketTimeout: 4000 };
const url = process.env.BROKER_URL;
const connection = url ? { url } : { sentinels, name: "mymaster", ...timeouts };
const concurrency = Number(process.env.PARALLEL);
const report = (error) => console.error(error.message);

async function enqueue(queue, job) {
  for (;;) {
    try {
      // With its own id, a job that is sent again is not added twice.
      return await queue.add("note", {}, { jobId: job });
    } catch (error) {
      report(error);
      await sleep(200);
    }
  }
}

async function send(queue, jobs) {
  for await (const job of jobs) {
    await enqueue(queue, job);
    console.log(job);
  }
}

if (process.argv[2] === "work") {
  const note = async (job) => appendFileSync(process.env.DONE, `${job.id}\n`);
  // A job whose worker has not heard that it got it returns to the queue as stalled.
  const stalled = { lockDuration: 5000, stalledInterval: 2000, maxStalledCount: 10 };
  // An idle worker blocks for `drainDelay` seconds, which has to be below the socket's timeout.
  const waits = { drainDelay: 1, runRetryDelay: 1000 };
  const options = { connection, concurrency, ...stalled, ...waits };
  new Worker("jobs", note, options).on("error", report);
} else {
  const queue = new Queue("jobs", { connection }).on("error", report);
  const jobs = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  for (let sender = 0; sender < concurrency; sender++) send(queue, jobs);
}
