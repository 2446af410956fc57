// An application on node-redis' createCluster. applications.py describes its arguments.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { createCluster } from "redis";
import { INCREMENT, ca, count, keys, mode, nodes, password, prefix, username } from "./common.mjs";

const client = createCluster({
  rootNodes: nodes.map((socket) => ({ socket })),
  topologyRefreshOnReconnectionAttemptStrategy: 100,
  defaults: { username, password, socket: { tls: Boolean(ca), ca, connectTimeout: 1000 } },
});
client.on("error", (error) => console.error(error.message));
await client.connect();

async function features() {
  for (const key of keys) {
    assert.equal(await client.incr(key), 1);
    assert.deepEqual(await client.multi().incr(key).get(key).execAsPipeline(), [2, "2"]);
    assert.deepEqual(await client.multi().incr(key).exists(`shop:{${key}}`).exec(), [3, 0]);
    assert.equal(await client.eval(INCREMENT, { keys: [key] }), 4);
  }
  const found = [];
  for (const master of client.masters)
    for await (const page of (await client.nodeClient(master)).scanIterator({ MATCH: `${prefix}:*`, COUNT: 100 })) found.push(...page);
  assert.deepEqual(found.sort(), [...keys].sort());
  const messages = new EventEmitter();
  for (const channel of keys.slice(0, 6)) {
    for (const kind of ["", "S"]) {
      await client[`${kind}SUBSCRIBE`](channel, (...message) => messages.emit(kind, ...message));
      const [heard] = await Promise.all([once(messages, kind), client[`${kind}PUBLISH`](channel, "hello")]);
      assert.deepEqual(heard, ["hello", channel]);
    }
  }
}

if (mode === "features") await features();
else if (process.env.APP_ONLY_MULTI) await count((key) => client.multi().incr(key).get(key).exec());
else
  await count(
    (key) => client.incr(key),
    (key) => client.eval(INCREMENT, { keys: [key] }),
    (key) => client.multi().incr(key).get(key).exec(),
  );
process.exit(0);
