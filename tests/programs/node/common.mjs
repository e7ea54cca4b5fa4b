// What the Node.js programs share. Each is run as `node use_NAME.mjs URL OTHER_URL`.
//
// The URLs are those of two nodes, or twice that of one Redis. Workers use the second, so that jobs
// and results cross from one node to another.

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

export const [url, otherUrl] = process.argv.slice(2);

// Loads a package from the working directory, where the test has installed it.
export const load = createRequire(`${process.cwd()}/`);

// Scales the programs `large_NAME.mjs`. At 1 they have the sizes of a busy site.
const factor = Number(process.env.CHAINRING_SIZE ?? 0);
export const sized = (count) => Math.max(1, Math.round(count * (factor || 1)));

// Ends a program that waits in vain, or that leaves a connection open.
setTimeout(() => {
  throw new Error("the program has not ended in time");
}, 120_000 + 1_200_000 * factor).unref();

export async function until(holds) {
  while (!(await holds())) await sleep(50);
}
