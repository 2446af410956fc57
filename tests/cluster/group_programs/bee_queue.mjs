// Bee-Queue, with the producer on the first port and the worker on the second.

import Queue from "bee-queue";
import { DAY, fail, prefix, report, servers, until } from "./common.mjs";

const producer = new Queue("sums", { prefix, redis: servers[0], isWorker: false }).on("error", fail);
const worker = new Queue("sums", { prefix, redis: servers[1], activateDelayedJobs: true }).on("error", fail);
await Promise.all([producer.ready(), worker.ready()]);
const events = [];
for (const event of ["succeeded", "retrying", "failed", "progress"]) {
  producer.on(`job ${event}`, (id, value) => events.push(`${event} ${value.message ?? value}`));
}

async function reportEvents(what, count) {
  await until(() => events.length >= count);
  report(what, ...events.splice(0));
}

await producer.saveAll([1, 2, 3].map((n) => producer.createJob({ n })));
worker.process(async (job) => {
  if (job.data.fails) throw new Error("on purpose");
  if (job.data.reports) await job.reportProgress(50);
  return job.data.n * 2;
});
await reportEvents("results", 3);
await producer.createJob({ n: 4, reports: true }).delayUntil(Date.now() + 200).save();
await reportEvents("delayed", 2);
await producer.createJob({ fails: true }).retries(1).backoff("fixed", 50).save();
await reportEvents("retried", 2);
const tomorrow = () => producer.createJob({}).setId("once").delayUntil(Date.now() + DAY).save();
report("unique", (await tomorrow()).id, (await tomorrow()).id);
report("health", ...Object.values(await producer.checkHealth()));
await producer.removeJob("once");
report("left", (await producer.getJobs("delayed")).length, (await producer.getJobs("succeeded", { size: 10 })).length,
       await worker.checkStalledJobs());
await worker.close();
await producer.destroy();
report("destroyed", ...Object.values(await producer.checkHealth()));
process.exit(0);
