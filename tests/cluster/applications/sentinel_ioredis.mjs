// An application on ioredis in Sentinel mode. applications.py describes the arguments.
import Redis from "ioredis";
import { ca, count, nodes, password, username } from "./common.mjs";

const client = new Redis({
  sentinels: nodes, name: "shop-db1", db: 1,
  username, password, sentinelUsername: username, sentinelPassword: password,
  tls: { ca }, sentinelTLS: { ca }, enableTLSForSentinelMode: true,
});
client.on("error", (error) => console.error(error.message));

await count((key) => client.incr(key));
process.exit(0);
