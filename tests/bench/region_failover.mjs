// The Redis clients of region_failover.py, which describes the operations and the printed lines. The arguments are
// "plain PORT" or "failover HOME_PORT BACKUP_PORT". The program ends with its standard input.
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";
import { createMultiDbClient } from "redis";

const KEYS = 100;
const [mode, ...ports] = process.argv.slice(2);

async function connect() {
  if (mode === "plain") return new Redis({ host: "127.0.0.1", port: Number(ports[0]) }).on("error", () => {});
  const { client } = createMultiDbClient({
    databases: [
      { weight: 1, options: { url: `redis://127.0.0.1:${ports[0]}` } },
      { weight: 0.5, options: { url: `redis://127.0.0.1:${ports[1]}` } },
    ],
    initialAvailability: "ONE",
    gracePeriod: 5000,
    autoFallbackInterval: 1000,
  });
  client.on("error", () => {});
  await client.connect();
  return client;
}

async function operate(client, key) {
  await client.set(`${mode}:${key}`, "x");
  const [version, info] = await Promise.all([client.get(`version:${key}`), client.info("atoll")]);
  return `ok ${version ?? 0} ${/^region:(\S+)/m.exec(info)[1]}`;
}

process.stdin.on("end", () => process.exit(0)).resume();
const client = await connect();
for (let i = 0; ; ++i) {
  const began = Date.now();
  const outcome = await operate(client, i % KEYS).catch((error) => `failed ${error.message.split("\n")[0]}`);
  console.log(began, Date.now(), outcome);
  await sleep(20);
}
