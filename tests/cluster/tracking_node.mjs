// Caches counters with node-redis, and measures for how long they stay outdated. The arguments are the port of a node
// in another region, and the ports of the readers' nodes. Each line of input prints and resets the figures.
import readline from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { BasicClientSideCache, createClient } from "redis";

const [remotePort, ...ports] = process.argv.slice(2).map(Number);
// For each key, this lists the values that uncached reads have found in the readers' region, with their times.
const found = new Map(Array.from({ length: 12 }, (_, i) => [`counter:${i}`, []]));
const caches = ports.map(() => new BasicClientSideCache());
let figures = { hits: 0, changes: 0, outdated_ms: 0 };

function connect(port, clientSideCache) {
  const socket = { host: "127.0.0.1", port, socketTimeout: 3000, reconnectStrategy: 200 };
  return createClient({ RESP: 3, clientSideCache, pingInterval: 1000, socket }).on("error", () => {}).connect();
}

async function repeat(pauseMs, step) {
  for (;;) {
    await sleep(Math.random() * 2 * pauseMs);
    await step().catch(() => {});
  }
}

const readers = await Promise.all(ports.map((port, i) => connect(port, caches[i])));
const witnesses = await Promise.all(ports.map((port) => connect(port)));
const remote = await connect(remotePort);
[...found].forEach(([key, values], number) => {
  const writer = number % 2 ? remote : witnesses[number % witnesses.length];
  repeat(2000, () => writer.incr(key));
  for (const witness of witnesses)
    repeat(200, async () => {
      const value = Number(await witness.get(key));
      if (value <= (values.at(-1)?.value ?? 0)) return;
      values.push({ value, at: performance.now() });
      figures.changes++;
    });
  readers.forEach((reader, i) =>
    repeat(50, async () => {
      const began = performance.now(), hits = caches[i].stats().hitCount;
      const reply = reader.get(key);
      const isHit = caches[i].stats().hitCount > hits;
      const value = Number(await reply);
      const newer = values.find((one) => one.value > value);
      if (isHit) figures.hits++;
      if (newer) figures.outdated_ms = Math.max(figures.outdated_ms, Math.round(began - newer.at));
    }));
});

readline.createInterface({ input: process.stdin }).on("close", () => process.exit()).on("line", () => {
  console.log(JSON.stringify(figures));
  figures = { hits: 0, changes: 0, outdated_ms: 0 };
});
