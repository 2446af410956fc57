// Increments a key at the primary, and prints its value at a replica. The arguments are the library and the Sentinel ports.
import Redis from "ioredis";
import { createSentinel } from "redis";

const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const password = process.env.APP_PASSWORD;

if (library === "ioredis") {
  await new Redis({ sentinels, name: "shop", password, failoverDetector: true }).incr("runs");
  console.log(await new Redis({ sentinels, name: "shop", password, role: "slave" }).get("runs"));
} else {
  const client = createSentinel({
    name: "shop", sentinelRootNodes: sentinels, nodeClientOptions: { password }, replicaPoolSize: 1,
  });
  client.on("error", (error) => console.error(error.message));
  await client.connect();
  await client.incr("runs");
  console.log(await client.get("runs"));
}
process.exit(0);
