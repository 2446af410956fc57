// An application on ioredis' Cluster. applications.py describes its arguments.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Cluster } from "ioredis";
import { INCREMENT, ca, count, keys, mode, nodes, password, prefix, username } from "./common.mjs";

const client = new Cluster(nodes, {
  slotsRefreshInterval: 2000,
  shardedSubscribers: true,
  redisOptions: { username, password, tls: ca && { ca }, connectTimeout: 1000, socketTimeout: 10000 },
});
client.on("error", (error) => console.error(error.message));
await once(client, "ready");
client.defineCommand("increment", { numberOfKeys: 1, lua: INCREMENT });

async function run(batch) {
  return (await batch.exec()).map(([error, reply]) => {
    if (error) throw error;
    return reply;
  });
}

async function features() {
  for (const key of keys) {
    assert.equal(await client.incr(key), 1);
    assert.deepEqual(await run(client.pipeline().incr(key).get(key)), [2, "2"]);
    assert.deepEqual(await run(client.multi().incr(key).exists(`shop:{${key}}`)), [3, 0]);
    assert.equal(await client.increment(key), 4);
  }
  const pages = await Promise.all(client.nodes("master").map((node) => node.scanStream({ match: `${prefix}:*`, count: 100 }).toArray()));
  assert.deepEqual(pages.flat(2).sort(), [...keys].sort());
  for (const channel of keys.slice(0, 6)) {
    for (const kind of ["", "s"]) {
      await client[`${kind}subscribe`](channel);
      const [heard] = await Promise.all([once(client, `${kind}message`), client[`${kind}publish`](channel, "hello")]);
      assert.deepEqual(heard.slice(0, 2), [channel, "hello"]);
    }
  }
}

if (mode === "features") await features();
else if (mode === "incr") await count((key) => client.incr(key));
else
  await count(
    (key) => client.incr(key),
    (key) => client.increment(key),
    (key) => run(client.pipeline().incr(key).get(key)),
    (key) => run(client.multi().incr(key).get(key)),
  );
process.exit(0);
