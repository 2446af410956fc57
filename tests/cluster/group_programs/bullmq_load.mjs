// The load of bull_load.mjs for BullMQ. A listener on the last port also counts the events of completed jobs.

import { Queue, QueueEvents, Worker } from "bullmq";
import { prefix, servers, until } from "./common.mjs";

const [jobs, concurrency] = [Number(process.env.JOBS), Number(process.env.CONCURRENCY)];
const [ran, heard, errors] = [new Set(), new Set(), new Set()];
const at = (n) => ({ connection: servers.at(n % servers.length), prefix });
let [added, runs, events] = [0, 0, 0];

async function run(job) {
  ran.add(job.data.n);
  if (++runs === Math.ceil(jobs / 3)) console.log("running");
}

// The stream keeps all events, so that a listener that is disconnected can catch up.
const producer = new Queue("load", { ...at(0), streams: { events: { maxLen: 10 * jobs } } });
const listener = new QueueEvents("load", { ...at(-1), lastEventId: "0" }).on("completed", ({ jobId }) => {
  heard.add(jobId);
  events++;
});
const clients = [producer, listener, ...[0, 1, 2, 3].map((n) => new Worker("load", run, { ...at(n), concurrency }))];
await Promise.all(clients.map((client) => client.on("error", (error) => errors.add(error.message)).waitUntilReady()));

const began = performance.now();
await Promise.all(Array.from({ length: 2 * concurrency }, async () => {
  while (added < jobs) await producer.add("empty", { n: added++ });
}));
await until(() => ran.size === jobs && heard.size >= jobs);
const seconds = (performance.now() - began) / 1000;
console.log(JSON.stringify({ runs, events, seconds, errors: [...errors], counts: await producer.getJobCounts() }));
process.exit(0);
