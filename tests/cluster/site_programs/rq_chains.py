"""Numbered RQ jobs on the server at $PORT, each of which appends its number to the file $RAN. With the argument "work",
this is a worker. Otherwise it queues the numbers that it reads, and every second job depends on the one before it."""

import os
import sys

from redis import Redis
from rq import Queue, Worker


def note(number):
    with open(os.environ["RAN"], "a") as ran:
        ran.write("{}\n".format(number))


if __name__ == "__main__":
    queue = Queue(connection=Redis("127.0.0.1", int(os.environ["PORT"])))
    if sys.argv[1:] == ["work"]:
        Worker([queue], connection=queue.connection).work(logging_level="WARNING")
    else:
        job = None
        for index, line in enumerate(sys.stdin):
            job = queue.enqueue("rq_chains.note", int(line), depends_on=job if index % 2 else None)
