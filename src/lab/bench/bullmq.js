// One round of `chainring bench --preset bullmq`. Takes a port and a number of jobs, and prints how
// many jobs a second were added, and how many were processed.
const { Queue, Worker } = require("bullmq");

const [port, jobs] = process.argv.slice(1).map(Number);
const connection = { host: "127.0.0.1", port };

function fail(error) {
  console.error(String(error));
  process.exit(1);
}

async function add(queue) {
  for (let first = 0; first < jobs; first += 100) {
    const job = (_, at) => ({ name: "mail", data: { user: first + at } });
    await queue.addBulk(Array.from({ length: Math.min(100, jobs - first) }, job));
  }
}

function work(worker) {
  return new Promise((resolve) => {
    let left = jobs;
    worker.on("completed", () => --left || resolve()).on("failed", (_, error) => fail(error));
    worker.run();
  });
}

async function perSecond(task, client) {
  await client.on("error", fail).waitUntilReady();
  const began = performance.now();
  await task(client);
  const rate = (1000 * jobs) / (performance.now() - began);
  await client.close();
  return rate;
}

async function main() {
  const defaultJobOptions = { removeOnComplete: 1000 };
  const added = await perSecond(add, new Queue("bench", { connection, defaultJobOptions }));
  const options = { connection, concurrency: 50, autorun: false };
  const processed = await perSecond(work, new Worker("bench", async () => {}, options));
  console.log(JSON.stringify([added, processed]));
}

main().catch(fail);
