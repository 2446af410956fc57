// RSMQ, with the sender on the first port and the receiver on the second.

import { once } from "node:events";
import RedisSMQ from "rsmq";
import { prefix, report, servers, until } from "./common.mjs";

const [sender, receiver, listener] = [...servers, servers[1]].map(
  (server) => new RedisSMQ({ ...server, ns: prefix, realtime: true }));
const qname = "orders";
const send = (message, delay) => sender.sendMessageAsync({ qname, message, delay });
const receive = () => receiver.receiveMessageAsync({ qname });
const create = () => sender.createQueueAsync({ qname, vt: 600 }).catch((error) => error.name);

report("created", await create(), await create(), await receiver.listQueuesAsync());
await new Promise((resolve) => listener.redis.subscribe(`${prefix}:rt:${qname}`, resolve));
const [[, length], id] = await Promise.all([once(listener.redis, "message"), send("first")]);
report("received", length, (await receive()).message, await receive());
await receiver.changeMessageVisibilityAsync({ qname, id, vt: 0 });
report("again", (await receive()).rc, await receiver.deleteMessageAsync({ qname, id }));
await send("tomorrow", 86400);
await send("soon", 1);
await until(async () => (await receiver.popMessageAsync({ qname })).message === "soon");
await Promise.all(Array.from({ length: 100 }, (_, n) => send(`order ${n}`)));
const taken = await Promise.all(Array.from({ length: 100 }, (_, n) => [sender, receiver][n % 2].popMessageAsync({ qname })));
report("distinct", new Set(taken.map(({ message }) => message).filter(Boolean)).size);
const { vt, msgs, totalsent, totalrecv } = await sender.setQueueAttributesAsync({ qname, vt: 60 });
report("attributes", vt, msgs, totalsent, totalrecv);
report("deleted", await sender.deleteQueueAsync({ qname }), await receiver.listQueuesAsync());
process.exit(0);
