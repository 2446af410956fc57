"""The Celery tasks of site_queues.py. With the argument "work", this runs the workers of a site, and otherwise its
producers."""

import os
import sys

import celery
from producers import URL, note, produce

app = celery.Celery("celery_tasks", broker=URL)
task = app.task(name="note")(note)

if __name__ == "__main__":
    if sys.argv[1:] == ["work"]:
        for _ in range(int(os.environ["WORKERS"]) - 1):
            if os.fork() == 0:
                break
        app.worker_main(["--quiet", "worker", "--pool=solo", "--hostname={}".format(os.getpid()), "--without-mingle",
                         "--without-gossip", "--without-heartbeat"])
    else:
        produce(task.delay)
