// The arguments and helpers that the programs for Node.js share.

import { setTimeout as sleep } from "node:timers/promises";

const [db, name, ...ports] = process.argv.slice(2);
export const prefix = name;
export const servers = ports.map((port) => ({ host: "127.0.0.1", port: Number(port), db: Number(db) }));
export const DAY = 86400000;

export function report(what, ...results) {
  console.log(what, JSON.stringify(results));
}

export async function until(holds) {
  while (!(await holds())) await sleep(20);
}

export function fail(error) {
  console.error(error);
  process.exit(1);
}
