// connect-redis: two Express servers share their sessions.

import assert from "node:assert/strict";
import { once } from "node:events";
import { load, otherUrl, until, url } from "./common.mjs";

const [express, session] = [load("express"), load("express-session")];
const { createClient } = load("redis");
// This package offers its name only to `import`, which does not look in the working directory.
const { RedisStore } = load("./node_modules/connect-redis/dist/connect-redis.js");

async function serve(url) {
  const client = await createClient({ url }).connect();
  const store = new RedisStore({ client });
  const app = express();
  app.use(session({ store, secret: "a test", resave: false, saveUninitialized: false }));
  app.get("/count", (request, response) => {
    request.session.count = (request.session.count ?? 0) + 1;
    response.json(request.session.count);
  });
  app.get("/brief", (request, response) => {
    request.session.cookie.maxAge = 1000;
    response.json(request.session.count);
  });
  app.get("/logout", (request, response) => request.session.destroy(() => response.json(0)));
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  return { client, store, server };
}

let cookie = "";
async function visit({ server }, path) {
  const address = `http://127.0.0.1:${server.address().port}${path}`;
  const response = await fetch(address, { headers: { cookie, connection: "close" } });
  cookie = response.headers.get("set-cookie")?.split(";")[0] ?? cookie;
  return response.json();
}

const [one, other] = [await serve(url), await serve(otherUrl)];
assert.equal(await visit(one, "/count"), 1);
assert.equal(await visit(other, "/count"), 2);
assert.equal(await one.store.length(), 1);
await visit(one, "/logout");
assert.equal(await visit(other, "/count"), 1);
assert.equal(await visit(one, "/brief"), 1);
await until(async () => (await other.store.length()) === 0);
for (const { client, server } of [one, other]) {
  server.close();
  await client.close();
}
