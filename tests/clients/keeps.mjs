// ioredis and node-redis keep a subscription, a blocking pop and a cache: `keeps.mjs PORT`.
//
// It works like keeps.py. A refused subscription is an unhandled rejection, which ends the program.

import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(`${process.cwd()}/`);
const { Redis } = require("ioredis");
const { createClient } = require("redis");
const socket = { host: "127.0.0.1", port: Number(process.argv[2]) };
const heard = {};

const quiet = (client) => client.on("error", () => {});
const ioredis = () => quiet(new Redis({ ...socket, maxRetriesPerRequest: null }));
const nodeRedis = (more) => quiet(createClient({ socket, RESP: 3, ...more })).connect();

async function pop(name, next) {
  for (;;) heard[name] = (await next().catch(() => sleep(50))) ?? heard[name];
}

const [writer, subscriber, popper] = [ioredis(), ioredis(), ioredis()];
await subscriber.on("message", (_, word) => (heard.ioredis = word)).subscribe("news");
pop("ioredis pops", async () => (await popper.blpop("first", 0))[1]);

const [listener, taker] = [await nodeRedis(), await nodeRedis()];
await listener.subscribe("news", (word) => (heard["node-redis"] = word));
pop("node-redis pops", async () => (await taker.blPop("second", 0)).element);
const cached = await nodeRedis({ clientSideCache: { ttl: 0, maxEntries: 0, evictPolicy: "LRU" } });

async function works(word) {
  await writer.publish("news", word);
  await writer.rpush("first", word);
  await writer.rpush("second", word);
  await writer.set("cached", word);
  const all = [...Object.values(heard), await cached.get("cached")];
  return all.filter((it) => it === word).length === 5;
}

for await (const word of createInterface({ input: process.stdin })) {
  while (!(await works(word).catch(() => false))) await sleep(50);
  console.log(word);
}
process.exit(0);
