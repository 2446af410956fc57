"""One pub/sub layer of Django Channels sends to a group and a channel of another: django_channels.py PORT PORT"""

import asyncio
import sys

import redis
from channels_redis.pubsub import RedisPubSubChannelLayer


async def main(ports):
    sender, receiver = (RedisPubSubChannelLayer(hosts=[f"redis://127.0.0.1:{port}"]) for port in ports)
    channel = await receiver.new_channel()
    await receiver.group_add("room", channel)
    probe = redis.Redis("127.0.0.1", int(ports[0]))
    while len(probe.pubsub_channels("asgi*")) < 2:
        await asyncio.sleep(0.02)
    for number in range(0, 200, 2):
        await sender.group_send("room", {"type": "news", "number": number})
        await sender.send(channel, {"type": "news", "number": number + 1})
    assert [(await receiver.receive(channel))["number"] for _ in range(200)] == list(range(200))
    await receiver.group_discard("room", channel)
    while len(probe.pubsub_channels("asgi*")) > 1:
        await asyncio.sleep(0.02)
    await sender.flush()
    await receiver.flush()


asyncio.run(main(sys.argv[1:]))
