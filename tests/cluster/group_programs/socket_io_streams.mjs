// Two socket.io servers share their rooms through the streams adapter. The first one uses node-redis, and the second one ioredis.

import { once } from "node:events";
import { createServer } from "node:http";
import { createAdapter } from "@socket.io/redis-streams-adapter";
import Redis from "ioredis";
import { createClient } from "redis";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { report, servers, until } from "./common.mjs";

const connected = (browser) => new Promise((resolve) => browser.once("connect", resolve));

async function serve(redis) {
  const web = createServer().listen(0, "127.0.0.1");
  await once(web, "listening");
  const server = new Server(web, { adapter: createAdapter(redis, { maxLen: 600 }), connectionStateRecovery: {} });
  server.on("connection", (socket) => socket.join("room"));
  const browser = io(`http://127.0.0.1:${web.address().port}`, { transports: ["websocket"], reconnection: false });
  const site = { redis, server, browser, received: [], isGreeted: false };
  browser.on("hello", () => (site.isGreeted = true));
  browser.on("news", (number) => site.received.push(number));
  browser.on("question", (answer) => answer("yes"));
  await connected(browser);
  return site;
}

const sites = [await serve(await createClient({ socket: servers[0], database: servers[0].db }).connect()), await serve(new Redis(servers[1]))];
const [first, second] = sites;
const numbers = Array.from({ length: 500 }, (_, number) => number);
const broadcast = (site) => numbers.forEach((number) => site.server.to("room").emit("news", number));
const getsAllInOrder = ({ received }) => until(() => received.length >= numbers.length).then(() => `${received.splice(0)}` === `${numbers}`);

// The adapter does not say when it has begun to read, so each server greets the other's browser until it is heard.
for (const [from, to] of [[first, second], [second, first]]) {
  await until(async () => (await from.server.of("/").adapter.serverCount()) === 2);
  await until(() => from.server.to(to.browser.id).emit("hello") && to.isGreeted);
}
report("asked", (await first.server.in("room").fetchSockets()).length, ...(await second.server.timeout(60_000).emitWithAck("question")));
for (const site of sites) {
  broadcast(site);
  report("broadcast", await getsAllInOrder(first), await getsAllInOrder(second));
}

// A browser loses its connection, and gets the broadcasts that it has missed from the other server.
second.browser.io.engine.close();
await until(async () => (await first.redis.keys("sio:session:*")).length === 1);
broadcast(first);
await getsAllInOrder(first);
second.browser.io.uri = first.browser.io.uri;
await connected(second.browser.connect());
report("recovered", second.browser.recovered, await getsAllInOrder(second), first.server.of("/").sockets.size);
report("trimmed", (await first.redis.xLen("socket.io")) < 700);
process.exit(0);
