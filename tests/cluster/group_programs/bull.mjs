// Bull, with the producer on the first port and the worker on the second.

import Queue from "bull";
import { DAY, fail, prefix, report, servers, until } from "./common.mjs";

const open = (name, options) => servers.map((redis) => new Queue(name, { redis, prefix, ...options }).on("error", fail));
const [producer, worker] = open("mail");
const [ran, progress] = [[], []];
producer.on("global:progress", (id, percent) => progress.push(percent));

await producer.pause();
const jobs = await producer.addBulk([3, 1, 2].map((priority) => ({ data: { n: priority }, opts: { priority } })));
await producer.add({ n: 4 }, { jobId: "once" });
jobs.push(await producer.add({ n: 5 }, { jobId: "once" }));
report("paused", await worker.isPaused(), await worker.getPausedCount());
worker.process(async (job) => {
  if (job.attemptsMade < job.data.failures) throw new Error("on purpose");
  ran.push(job.data.n);
  await job.log(`ran ${job.data.n}`);
  await job.progress(50);
  return job.data.n * 2;
});
await producer.resume();
report("results", ...(await Promise.all(jobs.map((job) => job.finished()))));
report("order", ...ran);
report("logs", ...(await producer.getJobLogs("once")).logs);

const run = async (data, options) => (await producer.add(data, options)).finished().catch((error) => error.message);
report("delayed", await run({ n: 6 }, { delay: 200 }));
report("retried", await run({ n: 7, failures: 2 }, { attempts: 3, backoff: 50 }));
report("failed", await run({ n: 8, failures: 2 }, { attempts: 2 }));
const [failed] = await producer.getFailed();
await failed.retry();
const tomorrow = await producer.add({ n: 9 }, { delay: DAY });
report("promoted", await failed.finished(), await tomorrow.getState(), await tomorrow.promote().then(() => tomorrow.finished()));
await until(() => progress.length > 0);
report("progress", progress[0]);
await (await producer.add({}, { delay: DAY })).remove();
await producer.add({ n: 10 }, { repeat: { every: 200, limit: 2 } });
await until(async () => (await producer.getCompletedCount()) === 10);
report("counts", ...Object.values(await producer.getJobCounts()));
report("workers", (await worker.getWorkers()).length);
report("cleaned", (await producer.clean(-DAY, "completed")).length);

const [limited, limitedWorker] = open("limited", { limiter: { max: 2, duration: 200 }, metrics: { maxDataPoints: 10 } });
await limited.addBulk(Array.from({ length: 6 }, () => ({ opts: { removeOnComplete: 2 } })));
let completed = 0;
limitedWorker.on("completed", () => completed++).process(async () => {});
await until(() => completed === 6);
report("limited", await limited.getCompletedCount(), (await limited.getMetrics("completed")).meta.count);

const [crashed, rescuer] = open("stalled", { settings: { stalledInterval: 200 } });
const abandoned = await crashed.add({});
await (await crashed.getNextJob()).releaseLock();
rescuer.process(async () => "rescued");
report("stalled", await abandoned.finished());

const [large] = open("large");
await large.addBulk(Array.from({ length: 2000 }, (_, n) => ({ opts: { jobId: (n < 100 ? "old" : "new") + n } })));
report("removed", await large.removeJobs("old*").then(() => large.count(), (error) => error.message.split(" ")[0]));
await large.obliterate();
report("obliterated", ...(await large.client.keys(`${prefix}:large:*`)));
process.exit(0);
