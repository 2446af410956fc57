// ioredis with its default settings, in a region that has lost its quorum: node outages_node.mjs PORT

import Redis from "ioredis";

const [worker, client] = [0, 1].map(() => new Redis(Number(process.argv[2]), "127.0.0.1"));
const job = worker.brpop("jobs", 0);
await new Promise((resolve) => worker.once("reconnecting", resolve));
console.log(await client.incr("count").catch((error) => error.message));
console.log((await job)[1], await client.incr("count"));
await Promise.all([worker.quit(), client.quit()]);
