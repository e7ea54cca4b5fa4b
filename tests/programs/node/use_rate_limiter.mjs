// rate-limiter-flexible: two limiters share their points.

import assert from "node:assert/strict";
import { load, otherUrl, until, url } from "./common.mjs";

const [Redis, { RateLimiterRedis }] = [load("ioredis"), load("rate-limiter-flexible")];
const clients = [new Redis(url), new Redis(otherUrl)];
const limiters = clients.map(
  (storeClient) => new RateLimiterRedis({ storeClient, points: 10, duration: 600 }),
);
const [one, other] = limiters;

const tries = Array.from({ length: 30 }, (_, number) => limiters[number % 2].consume("ada"));
const refused = (await Promise.allSettled(tries)).filter(({ status }) => status === "rejected");
assert.equal(refused.length, 20);
assert.ok(refused.every(({ reason }) => reason.msBeforeNext > 0));
assert.equal((await one.reward("ada", 25)).remainingPoints, 5);
assert.equal((await other.get("ada")).consumedPoints, 5);

await one.block("ada", 1);
await until(async () => (await other.get("ada")) === null);
assert.equal((await other.consume("ada")).remainingPoints, 9);
await Promise.all(clients.map((client) => client.quit()));
