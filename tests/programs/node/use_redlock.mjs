// redlock: a lock excludes, is extended, is released and expires.

import assert from "node:assert/strict";
import { load, otherUrl, url } from "./common.mjs";

const [Redis, Redlock] = [load("ioredis"), load("redlock")];
const clients = [new Redis(url), new Redis(otherUrl)];
const one = new Redlock([clients[0]], { retryCount: 0 });
const patient = new Redlock([clients[1]], { retryCount: -1, retryDelay: 50 });

const lock = await patient.lock(["redlock:a", "redlock:b"], 600_000);
await assert.rejects(one.lock("redlock:b", 600_000), { name: "LockError" });
await lock.extend(1_200_000);
assert.ok((await clients[0].pttl("redlock:a")) > 600_000);
await lock.unlock();
assert.equal(await clients[0].exists("redlock:a", "redlock:b"), 0);

const expired = await patient.lock("redlock:a", 1000);
const next = await patient.lock("redlock:a", 600_000);
await assert.rejects(expired.unlock(), { name: "LockError" });
assert.equal(await clients[0].get("redlock:a"), next.value);
await Promise.all(clients.map((client) => client.quit()));
