"""Numbered Celery tasks on the server at $PORT, each of which appends its number to the file $RAN. As a program, this
queues the numbers that it reads from its input, and waits for each result."""

import os
import sys
import time

import celery

URL = "redis://127.0.0.1:" + os.environ["PORT"]
app = celery.Celery("celery_results", broker=URL, backend=URL)


@app.task(name="double")
def double(number):
    with open(os.environ["RAN"], "a") as ran:
        ran.write("{}\n".format(number))
    return 2 * number


if __name__ == "__main__":
    # The sender subscribes at once, so a second application waits. Its waits begin around the end of the task.
    waiter = celery.Celery("waiter", backend=URL, set_as_current=False)
    for index, line in enumerate(sys.stdin):
        task = double.delay(int(line))
        time.sleep(index % 20 * 0.04)
        assert waiter.AsyncResult(task.id).get(timeout=60) == 2 * int(line)
    os._exit(0)  # Celery's destructors would try to reconnect while Python shuts down.
