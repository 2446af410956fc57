// Serves one library as the Program of lock_checks.py: node locks_node.mjs LIBRARY PORT

import { once } from "node:events";
import { createInterface } from "node:readline";

const [library, port] = process.argv.slice(2);
const url = `redis://127.0.0.1:${port}`;
const held = new Map();
const ADD = "return redis.call('incrby', KEYS[1], ARGV[1])";

async function ioredis() {
  const { default: Redis } = await import("ioredis");
  return new Redis(url);
}

async function nodeRedis(options = {}) {
  const { createClient } = await import("redis");
  return createClient({ url, ...options }).on("error", console.error).connect();
}

async function keyv() {
  const [{ default: Keyv }, { default: KeyvRedis }] = [await import("keyv"), await import("@keyv/redis")];
  return new Keyv(new KeyvRedis(url), { namespace: "shop" }).on("error", fail);
}

// Ends the process for an error that a library would swallow.
function fail(error) {
  console.error(error);
  process.exit(1);
}

async function flexible(options) {
  const { RateLimiterRedis, RateLimiterRes } = await import("rate-limiter-flexible");
  const limiter = (points, duration) => new RateLimiterRedis({ ...options, points, duration });
  const refused = (reason) => (reason instanceof RateLimiterRes ? false : fail(reason));
  return {
    hit: (name, ...limit) => limiter(...limit).consume(name).then(() => true, refused),
    reset: (name, ...limit) => limiter(...limit).delete(name),
    block: (name, seconds) => limiter(1, 1).block(name, seconds),
    consumed: async (name) => (await limiter(1, 1).get(name))?.consumedPoints,
  };
}

const libraries = {
  async redlock() {
    const { default: Redlock } = await import("redlock");
    const client = await ioredis();
    const [single, patient] = [0, 10000].map((retryCount) =>
      new Redlock([client], { retryCount, retryDelay: 5, retryJitter: 2 }).on("clientError", fail));
    const succeeds = (promise) => promise.then(() => true, (error) => (error.name === "LockError" ? false : fail(error)));
    const take = (redlock) => (name, seconds) =>
      succeeds(redlock.lock(name, 1000 * seconds).then((lock) => held.set(name, lock)));
    return {
      acquire: take(single),
      wait: take(patient),
      extend: (name, seconds) => succeeds(held.get(name).extend(1000 * seconds)),
      release: (name) => succeeds(held.get(name).unlock()),
    };
  },

  async "redis-semaphore"() {
    const { Mutex } = await import("redis-semaphore");
    const client = await ioredis();
    async function take(name, seconds, options) {
      const mutex = new Mutex(client, name, { lockTimeout: 1000 * seconds, retryInterval: 5, ...options });
      if (!(await mutex.tryAcquire())) return false;
      held.set(name, mutex);
      return true;
    }
    return {
      acquire: (name, seconds) => take(name, seconds, { acquireAttemptsLimit: 1, refreshInterval: 0 }),
      wait: (name, seconds) => take(name, seconds, { acquireTimeout: 60000 }),
      keep: (name, seconds) => take(name, seconds, { refreshInterval: 50, onLockLost() {} }),
      holds: (name) => held.get(name).isAcquired,
      release: (name) => held.get(name).release(),
    };
  },

  "rate-limiter-flexible ioredis": async () => flexible({ storeClient: await ioredis() }),
  "rate-limiter-flexible node-redis": async () => flexible({ storeClient: await nodeRedis(), useRedisPackage: true }),

  async "rate-limit-redis"() {
    const { default: express } = await import("express");
    const { rateLimit } = await import("express-rate-limit");
    const { RedisStore } = await import("rate-limit-redis");
    const client = await nodeRedis();
    const app = express();
    const server = app.listen(0, "127.0.0.1");
    await once(server, "listening");
    function limiter(name, limit, seconds) {
      if (!held.has(name)) {
        const store = new RedisStore({ sendCommand: (...words) => client.sendCommand(words) });
        held.set(name, rateLimit({ windowMs: 1000 * seconds, limit, store, keyGenerator: () => name }));
        app.get(`/${name}`, held.get(name), (request, response) => response.end());
      }
      return held.get(name);
    }
    return {
      async hit(name, ...limit) {
        limiter(name, ...limit);
        const { status } = await fetch(`http://127.0.0.1:${server.address().port}/${name}`, { method: "HEAD" });
        return { 200: true, 429: false }[status];
      },
      reset: (name, ...limit) => limiter(name, ...limit).resetKey(name),
      consumed: async (name) => (await held.get(name).getKey(name)).totalHits,
    };
  },

  keyv,

  async "cache-manager"() {
    const { createCache } = await import("cache-manager");
    const cache = createCache({ stores: [await keyv()] });
    return { ...cache, wrap: (name, value, ttl) => cache.wrap(name, () => value, ttl) };
  },

  // Both clients send all calls without waiting, so that most leave before the node knows the script.
  async ioredis() {
    const client = await ioredis();
    client.defineCommand("add", { numberOfKeys: 1, lua: ADD });
    return { add: (name, times) => Promise.all(Array.from({ length: times }, () => client.add(name, 1))) };
  },

  async "node-redis"() {
    const { defineScript } = await import("redis");
    function parseCommand(parser, name) {
      parser.pushKey(name);
      parser.push("1");
    }
    const client = await nodeRedis({ scripts: { add: defineScript({ NUMBER_OF_KEYS: 1, SCRIPT: ADD, parseCommand }) } });
    return { add: (name, times) => Promise.all(Array.from({ length: times }, () => client.add(name))) };
  },
};

const methods = await libraries[library]();
for await (const line of createInterface({ input: process.stdin })) {
  const [method, ...words] = JSON.parse(line);
  console.log(JSON.stringify((await methods[method](...words)) ?? null));
}
process.exit();
