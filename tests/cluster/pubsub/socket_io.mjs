// Two socket.io servers share their rooms through the Redis adapter: node socket_io.mjs PORT PORT
// The first server uses node-redis, and the second one ioredis.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createAdapter } from "@socket.io/redis-adapter";
import Redis from "ioredis";
import { createClient } from "redis";
import { Server } from "socket.io";
import { io } from "socket.io-client";

const [first, second] = process.argv.slice(2).map(Number);

async function serve(connect) {
  const web = createServer().listen(0, "127.0.0.1");
  await once(web, "listening");
  const server = new Server(web, { adapter: createAdapter(await connect(), await connect()) });
  server.on("connection", (socket) => socket.join("room"));
  const browser = io(`http://127.0.0.1:${web.address().port}`, { transports: ["websocket"] });
  await new Promise((resolve) => browser.once("connect", resolve));
  const received = [];
  browser.on("news", (number) => received.push(number));
  browser.on("question", (answer) => answer(browser.id));
  return { server, browser, received };
}

async function until(holds) {
  while (!(await holds())) await sleep(20);
}

const sites = [
  await serve(() => createClient({ socket: { host: "127.0.0.1", port: first } }).connect()),
  await serve(() => new Redis(second, "127.0.0.1")),
];
const ids = sites.map(({ browser }) => browser.id).sort();
const numbers = Array.from({ length: 500 }, (_, number) => number);
for (const { server } of sites) await until(async () => (await server.of("/").adapter.serverCount()) === 2);

for (const { server } of sites) {
  assert.deepEqual((await server.in("room").fetchSockets()).map(({ id }) => id).sort(), ids);
  assert.deepEqual((await server.timeout(60_000).emitWithAck("question")).sort(), ids);
  for (const number of numbers) server.to("room").emit("news", number);
  await until(() => sites.every(({ received }) => received.length === numbers.length));
  for (const { received } of sites) assert.deepEqual(received.splice(0), numbers);
}
process.exit(0);
