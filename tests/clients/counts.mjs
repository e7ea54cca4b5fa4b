// Counts by INCR while a node fails, with the recipes of the docs: `counts.mjs PORT…`.
//
// The clients begin at the first node. A line of input says how it has failed, and the end of the
// input that the counters are to be checked. See `count_through_faults` in failover.rs.

import assert from "node:assert";
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

// Packages are where the script is run, not where it lies.
const require = createRequire(`${process.cwd()}/`);
const { Cluster, Redis } = require("ioredis");
const { createCluster, createSentinel } = require("redis");
const nodes = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));

const timeouts = { commandTimeout: 4000, socketTimeout: 4000 };
const socket = { socketTimeout: 4000, connectTimeout: 1000 };
const recipes = {
  "ioredis, sentinels": () => new Redis({
    sentinels: nodes,
    name: "mymaster",
    sentinelCommandTimeout: 1000,
    autoResendUnfulfilledCommands: false,
    ...timeouts,
  }),
  "ioredis, cluster": () => new Cluster([nodes[0]], {
    retryDelayOnFailover: 0,
    slotsRefreshInterval: 1000,
    redisOptions: { autoResendUnfulfilledCommands: false, ...timeouts },
  }),
  "node-redis, sentinels": () => createSentinel({
    sentinelRootNodes: nodes,
    name: "mymaster",
    maxCommandRediscovers: 0,
    nodeClientOptions: { socket, pingInterval: 1000 },
    sentinelClientOptions: { socket: { socketTimeout: 1000 }, pingInterval: 300 },
  }),
  "node-redis, cluster": () => createCluster({
    rootNodes: nodes.map((node) => ({ socket: node })),
    topologyRefreshOnReconnectionAttemptStrategy: 1000,
    defaults: { socket: { ...socket, reconnectStrategy: 200 }, pingInterval: 1000 },
  }),
};

// A client that talks to the first node. On a busy machine a sentinel may be passed over.
async function connect(key) {
  for (;;) {
    const client = recipes[key]();
    client.on("error", (error) => console.log(key, String(error)));
    if (key.startsWith("node-redis")) await client.connect();
    if (key.endsWith("cluster")) return client;
    const said = await client.info("server").catch(String);
    if (said.includes(`tcp_port:${nodes[0].port}\r\n`)) return client;
    await (key.startsWith("ioredis") ? client.disconnect() : client.destroy());
  }
}

async function count(counter, client) {
  for (let answers = 0; ; await sleep(5)) {
    counter.calls += 1;
    let counted;
    try {
      counted = await client.incr(counter.key);
    } catch (error) {
      console.log(counter.key, String(error));
      await sleep(100);
      continue;
    }
    answers += 1;
    const { key, calls } = counter;
    assert(answers <= counted && counted <= calls, `${key} is ${counted}: ${calls} calls, ${answers} answers`);
    counter.lastAnswered = calls;
  }
}

// Waits until each counter has an answer to a call that begins from now on.
async function sayWhenAllCount(word, some = counters) {
  await Promise.all(
    some.map(async (counter) => {
      const begun = counter.calls;
      while (counter.lastAnswered < begun + 2) await sleep(20);
      console.log(counter.key, word);
    }),
  );
  console.log(word);
}

const counters = [];
for (const key of Object.keys(recipes).reverse()) {
  const client = await connect(key);
  counters.push({ key, calls: 0, lastAnswered: 0 });
  count(counters.at(-1), client);
}
await sayWhenAllCount("ready");
const ended = once(process.stdin, "end");
const fault = String(await once(process.stdin, "data")).trim();
// It asks for the slots only when it cannot connect.
const stays = (counter) => fault === "Cut" && counter.key === "node-redis, cluster";
await sayWhenAllCount("moved", counters.filter((counter) => !stays(counter)));
await ended;
await sayWhenAllCount("counted");
process.exit(0);
