// socket.io's Redis adapter, plain and sharded: one server reaches the clients of another.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { load, otherUrl, until, url } from "./common.mjs";

const [{ Server }, { io }] = [load("socket.io"), load("socket.io-client")];
const { createAdapter, createShardedAdapter } = load("@socket.io/redis-adapter");
const { createClient } = load("redis");

async function serve(url, adapter) {
  const clients = await Promise.all([0, 1].map(() => createClient({ url }).connect()));
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const server = new Server(http, { adapter: adapter(...clients, { requestsTimeout: 60_000 }) });
  server.on("connection", (socket) => socket.join("room"));
  // The adapter has subscribed when a later command has its reply.
  await clients[1].ping();
  return { server, clients, port: http.address().port };
}

async function check(adapter, urls) {
  const [one, other] = [await serve(urls[0], adapter), await serve(urls[1], adapter)];
  const client = io(`http://127.0.0.1:${other.port}`, { transports: ["websocket"] });
  const heard = [];
  client.on("news", (news) => heard.push(news));
  await new Promise((resolve) => client.on("connect", resolve));
  await other.clients[1].ping();

  one.server.to("another room").emit("news", "not for this client");
  one.server.to("room").emit("news", "for the room");
  one.server.emit("news", Buffer.from([0, 255]));
  await until(() => heard.length >= 2);
  assert.deepEqual(heard, ["for the room", Buffer.from([0, 255])]);
  // The adapter counts the servers with PUBSUB NUMSUB.
  const sockets = await one.server.in("room").fetchSockets();
  assert.deepEqual(sockets.map(({ id }) => id), [client.id]);

  client.close();
  for (const { server, clients } of [one, other]) {
    await server.close();
    await Promise.all(clients.map((client) => client.close()));
  }
}

for (const adapter of [createAdapter, createShardedAdapter]) {
  await check(adapter, [url, url]);
  await check(adapter, [url, otherUrl]);
}
