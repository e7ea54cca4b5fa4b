// `node slots.mjs PORT`: the same as slots.py, with the cluster client of ioredis.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const { Cluster } = createRequire(`${process.cwd()}/`)("ioredis");
const nodes = [{ host: "127.0.0.1", port: Number(process.argv[2]) }];
const client = new Cluster(nodes, { maxRedirections: 300 }).on("error", () => {});
const keys = Array.from({ length: 100 }, (_, number) => `node:${number}`);
await client.ping();
console.log("ready");
for await (const word of createInterface({ input: process.stdin })) {
  await Promise.all(keys.map((key) => client.set(key, word)));
  for (const key of keys) assert.equal(await client.get(key), word);
  // While a master is dead and not yet suspected, the library knows only the other one.
  while (word === "killed" && client.nodes("master").length < 2) {
    await new Promise((resolve) => client.refreshSlotsCache(() => setTimeout(resolve, 50)));
  }
  const masters = client.nodes("master");
  const found = await Promise.all(masters.map((master) => master.keys("node:*")));
  assert.equal(masters.length, 2);
  assert.deepEqual(found.flat().sort(), [...keys].sort());
  console.log(word);
}
