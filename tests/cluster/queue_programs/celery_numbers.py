"""Numbered Celery jobs on the server at $PORT, each of which appends its number to the file $RAN.
As a program, this queues the numbers that it reads from its input."""

import os
import sys

import celery

app = celery.Celery("celery_numbers", broker="redis://127.0.0.1:{}/1".format(os.environ["PORT"]))


@app.task(name="note")
def note(number):
    with open(os.environ["RAN"], "a") as ran:
        ran.write("{}\n".format(number))


if __name__ == "__main__":
    for line in sys.stdin:
        note.apply_async((int(line),), queue="q{}".format(int(line) % 4))
