// The parts of the protocol in applications.py that the programs for Node.js share.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

export const [mode, prefix, rate, ...ports] = process.argv.slice(2);
export const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
export const { APP_USER: username, APP_PASSWORD: password } = process.env;
export const ca = process.env.APP_CA && readFileSync(process.env.APP_CA);
export const keys = Array.from({ length: 100 }, (_, number) => `${prefix}:${number}`);
export const INCREMENT = "return redis.call('incr', KEYS[1])";

// Each request starts when it is due, so a slow request does not hide the requests behind it.
export async function count(...ways) {
  let running = true;
  process.stdin.on("end", () => (running = false)).resume();
  const requests = [];
  for (const first = Date.now(); running; ) {
    const number = requests.length % keys.length;
    const due = first + Math.round((1000 * requests.length) / Number(rate));
    if (due > Date.now()) await sleep(due - Date.now());
    const report = (outcome) => console.log(number, due, Date.now(), outcome);
    requests.push(ways[number % ways.length](keys[number]).then(() => report("ok"), (error) => report(String(error))));
  }
  await Promise.all(requests);
}
