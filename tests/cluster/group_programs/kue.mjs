// Kue. A process has only one queue, so the producer and the worker share the first port.

import { promisify } from "node:util";
import kue from "kue";
import { DAY, fail, prefix, report, servers, until } from "./common.mjs";

const queue = kue.createQueue({ prefix, redis: servers[0], promotion: { interval: 100 } }).on("error", fail);
const call = (object, method, ...words) => promisify(object[method]).apply(object, words);
const counts = () => Promise.all(["inactive", "active", "complete", "failed", "delayed"].map((state) => call(queue, "card", state)));
const events = [];

function save(job) {
  for (const event of ["complete", "failed attempt", "failed", "progress"]) job.on(event, (value) => events.push(`${event} ${value}`));
  return call(job, "save");
}

async function reportEvents(what, count) {
  await until(() => events.length >= count);
  report(what, ...events.splice(0).sort());
}

const ran = [];
for (const name of ["low", "critical", "normal"]) await save(queue.create("mail", { name }).priority(name));
queue.watchStuckJobs(200);
queue.process("mail", (job, done) => {
  ran.push(job.data.name);
  job.log("sending");
  if (job.data.reports) job.progress(1, 2);
  if (!job.data.hangs) done(job.data.fails && new Error("on purpose"), job.data.name);
});
await reportEvents("results", 3);
report("order", ...ran);
await save(queue.create("mail", { name: "late", reports: true }).delay(200));
await reportEvents("delayed", 2);
await save(queue.create("mail", { fails: true }).attempts(2).backoff({ type: "fixed", delay: 50 }));
await reportEvents("retried", 2);
await save(queue.create("mail", { hangs: true }).ttl(100));
await reportEvents("expired", 1);
await save(queue.create("mail", {}).delay(DAY));
report("counts", ...(await counts()));
report("log", ...(await call(kue.Job, "log", 1)));
for (const job of await call(kue.Job, "rangeByState", "complete", 0, -1, "asc")) await call(job, "remove");
report("cleaned", ...(await counts()));
process.exit(0);
