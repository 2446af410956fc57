"""The RQ jobs of site_queues.py. With the argument "work", this runs the workers of a site, and otherwise its
producers. The workers do not fork for each job, which would use up the processors."""

import os
import sys

from producers import URL, note, produce
from redis import Redis
from rq import Queue, SimpleWorker

if __name__ == "__main__":
    queue = Queue(connection=Redis.from_url(URL))
    if sys.argv[1:] == ["work"]:
        for _ in range(int(os.environ["WORKERS"]) - 1):
            if os.fork() == 0:
                break
        SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING")
    else:
        produce(lambda name: queue.enqueue(note, name))
