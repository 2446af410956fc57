// The BullMQ jobs of site_queues.py, which describes the environment. With the argument "work", this is a worker.
// Otherwise it runs the producers of a site, each on its own connection.

import { appendFileSync } from "node:fs";
import { Queue, Worker } from "bullmq";

const { PORT, DATABASE, SITE, PRODUCERS, WORKERS, SENT, RAN } = process.env;
const connection = { host: "127.0.0.1", port: Number(PORT), db: Number(DATABASE) };

if (process.argv[2] === "work") {
  const note = async (job) => appendFileSync(RAN, `${job.data.name}\n`);
  const worker = new Worker("jobs", note, { connection, concurrency: Number(WORKERS) });
  worker.on("error", (error) => console.error(error));
} else {
  let isStopped = false;
  process.stdin.on("end", () => { isStopped = true; }).resume();
  await Promise.all(Array.from({ length: Number(PRODUCERS) }, async (_, producer) => {
    const queue = new Queue("jobs", { connection });
    for (let number = 0; !isStopped; ++number) {
      const name = `${SITE}-${producer}-${number}`;
      await queue.add("note", { name });
      appendFileSync(SENT, `${name}\n`);
    }
    await queue.close();
  }));
}
