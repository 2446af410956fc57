// Six instances of an application on ioredis in standalone mode. applications.py describes the arguments.
import Redis from "ioredis";
import { count, nodes } from "./common.mjs";

function connect({ host, port }) {
  const client = new Redis({ host, port, connectTimeout: 1000, socketTimeout: 10000 });
  client.on("error", (error) => console.error(error.message));
  return (key) => client.incr(key);
}

await count(...Array.from({ length: 6 }, () => connect(nodes[0])));
process.exit(0);
