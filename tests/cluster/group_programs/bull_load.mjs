// Four Bull workers run JOBS empty jobs, each worker CONCURRENCY at a time, while a producer adds them. The producer uses the
// first port, and the workers take the ports in turn. The program prints "running" after a third of the jobs, and then a result.

import Queue from "bull";
import { prefix, servers, until } from "./common.mjs";

const [jobs, concurrency] = [Number(process.env.JOBS), Number(process.env.CONCURRENCY)];
const [ran, errors] = [new Set(), new Set()];
const open = (n) => new Queue("load", { redis: servers[n % servers.length], prefix }).on("error", (error) => errors.add(error.message));
const [producer, ...workers] = [0, 0, 1, 2, 3].map(open);
await Promise.all([producer, ...workers].map((queue) => queue.client.ping()));

let [added, runs] = [0, 0];
const began = performance.now();
for (const worker of workers) {
  worker.process(concurrency, async (job) => {
    ran.add(job.data.n);
    if (++runs === Math.ceil(jobs / 3)) console.log("running");
  });
}
await Promise.all(Array.from({ length: 2 * concurrency }, async () => {
  while (added < jobs) await producer.add({ n: added++ });
}));
await until(async () => ran.size === jobs && (await producer.getJobCountByTypes("completed", "failed")) >= jobs);
const seconds = (performance.now() - began) / 1000;
console.log(JSON.stringify({ runs, seconds, errors: [...errors], counts: await producer.getJobCounts() }));
process.exit(0);
