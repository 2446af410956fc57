// BullMQ, with the producer and the event listener on the first port, and the workers on the second.

import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import { DAY, fail, prefix, report, servers, until } from "./common.mjs";

const [first, second] = servers.map((connection) => ({ connection, prefix }));
const open = (name, options) => new Queue(name, { ...first, ...options }).on("error", fail);
const work = (name, processor, options) => new Worker(name, processor, { ...second, ...options }).on("error", fail);
const [queue, events] = [open("mail"), new QueueEvents("mail", { ...first, lastEventId: "0" }).on("error", fail)];
const [ran, heard] = [[], {}];
for (const event of ["added", "delayed", "waiting", "waiting-children", "active", "progress", "completed", "failed"]) {
  events.on(event, ({ jobId }) => (heard[jobId] ??= []).push(event));
}
const result = (job) => job.waitUntilFinished(events).catch((error) => error.message);
const run = async (data, options) => result(await queue.add("send", data, options));
const eventsOf = (id) => until(() => heard[id]?.includes("completed")).then(() => heard[id].join(" "));

async function send(job) {
  if (job.attemptsMade < job.data.failures) throw new Error("on purpose");
  ran.push(job.data.n);
  await job.log(`ran ${job.data.n}`);
  await job.updateProgress(50);
  return Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, job.data.n * 2);
}

await queue.pause();
const jobs = await queue.addBulk([3, 1, 2].map((priority) => ({ name: "send", data: { n: priority }, opts: { priority } })));
for (const n of [4, 5]) jobs.push(await queue.add("send", { n }, { deduplication: { id: "once" } }));
work("mail", send);
report("paused", await queue.isPaused(), await queue.count());
await queue.resume();
report("results", ...(await Promise.all(jobs.map(result))));
report("order", ...ran);
report("logs", ...(await queue.getJobLogs(jobs[4].id)).logs);

report("delayed", await run({ n: 6 }, { delay: 200, jobId: "late" }), await eventsOf("late"));
report("retried", await run({ n: 7, failures: 2 }, { attempts: 3, backoff: 50 }), await run({ failures: 2 }, { attempts: 2 }));
const tomorrow = await queue.add("send", { n: 9 }, { delay: DAY });
report("promoted", await tomorrow.getState(), await tomorrow.promote().then(() => result(tomorrow)));

// The children of a flow run in another queue than their parent.
const flows = new FlowProducer(first).on("error", fail);
const part = (n, ...children) => ({ name: "part", queueName: "parts", data: { n }, children });
const flow = (jobId, ...children) => flows.add({ ...part(0, ...children), queueName: "mail", opts: { jobId } });
const tree = await flow("tree", part(1, part(10), part(100)), part(1000));
await (await flow("unwanted", part(1, part(2)))).job.remove();
report("flow waits", await tree.job.getState(), await open("parts").count());
work("parts", send, { concurrency: 10 });
report("flow", await result(tree.job), await eventsOf("tree"));
report("wide flow", await result((await flow("wide", ...Array.from({ length: 300 }, () => part(1)))).job));
const doomed = await flow("doomed", { ...part(1), data: { failures: 1 }, opts: { failParentOnFailure: true } });
report("failed flow", await result(doomed.job).then(() => doomed.job.getState()));

await queue.upsertJobScheduler("tick", { every: 200, limit: 2 }, { data: { n: 10 } });
await until(async () => (await queue.getCompletedCount()) === 11);
report("counts", ...Object.values(await queue.getJobCounts("completed", "failed", "active", "delayed")));
report("cleaned", (await queue.clean(-DAY, 0, "completed")).length);

const limited = open("limited");
await limited.addBulk(Array.from({ length: 6 }, () => ({ name: "call", opts: { removeOnComplete: 2 } })));
let completed = 0;
work("limited", async () => {}, { limiter: { max: 2, duration: 200 }, metrics: { maxDataPoints: 10 } }).on("completed", () => completed++);
await until(() => completed === 6);
report("limited", await limited.getCompletedCount(), (await limited.getMetrics("completed")).meta.count);

await open("stalled").add("abandoned", {});
const abandoned = await work("stalled", null, { lockDuration: 100 }).getNextJob("crashed");
work("stalled", async () => "rescued", { stalledInterval: 200 });
report("stalled", await abandoned.waitUntilFinished(new QueueEvents("stalled", { ...first, lastEventId: "0" })));

const large = open("large");
await large.addBulk(Array.from({ length: 2000 }, () => ({ name: "bulk", opts: { delay: DAY } })));
await large.promoteJobs();
report("large", await large.getWaitingCount(), (await large.trimEvents(100)) > 3000, await large.obliterate().then(() => large.count()));
process.exit(0);
