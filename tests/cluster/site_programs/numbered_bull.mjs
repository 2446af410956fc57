// Numbered jobs of the library $LIBRARY, which is bull or bullmq, on the server at $PORT. With the argument "work", this
// is a worker that appends each number to the file $RAN. Otherwise it queues the numbers that it reads from its input.

import { appendFileSync, readFileSync } from "node:fs";
import Bull from "bull";
import { Queue, Worker } from "bullmq";

const connection = { host: "127.0.0.1", port: Number(process.env.PORT) };
const concurrency = Number(process.env.CONCURRENCY);
const isBull = process.env.LIBRARY === "bull";
const queue = isBull ? new Bull("numbers", { redis: connection }) : new Queue("numbers", { connection });

async function note(job) {
  appendFileSync(process.env.RAN, `${job.data.number}\n`);
}

if (process.argv[2] === "work") {
  const worker = isBull ? queue : new Worker("numbers", note, { connection, concurrency });
  worker.on("error", (error) => console.error(`Error: ${error.message}`));
  if (isBull) await queue.process(concurrency, note);
} else {
  const numbers = readFileSync(0, "utf8").trim().split("\n").map(Number);
  await Promise.all(Array.from({ length: 2 * concurrency }, async () => {
    while (numbers.length > 0) {
      const data = { number: numbers.shift() };
      await (isBull ? queue.add(data) : queue.add("note", data));
    }
  }));
  await queue.close();
}
