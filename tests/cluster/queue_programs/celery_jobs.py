"""Celery with one server as broker and result store. `celery_jobs.py PORT WORKER_PORT` starts a worker on the second
port, and sends it tasks through the first."""

import os
import subprocess
import sys

import celery

URL = "redis://127.0.0.1:{}/".format(os.environ.get("WORKER_PORT") or sys.argv[1])
WAIT_SECONDS = 120
app = celery.Celery("celery_jobs", broker=URL + "1", backend=URL + "2")


@app.task(name="add")
def add(a, b):
    return a + b


@app.task(name="total")
def total(numbers):
    return sum(numbers)


@app.task(name="fails_once", bind=True, acks_late=True)
def fails_once(task):
    if task.request.retries == 0:
        raise task.retry(countdown=0.1)
    return "second attempt"


@app.task(name="fails")
def fails():
    raise ValueError("on purpose")


def main():
    command = [sys.executable, "-m", "celery", "-A", "celery_jobs", "worker", "--pool", "solo", "-Q", "celery,urgent"]
    worker = subprocess.Popen(command, env={**os.environ, "WORKER_PORT": sys.argv[2], "C_FORCE_ROOT": "1"},
                              stdout=sys.stderr)
    try:
        print("results", [result.get(WAIT_SECONDS) for result in [add.delay(n, n) for n in range(5)]])
        print("other queue", add.apply_async((1, 2), queue="urgent", priority=6).get(WAIT_SECONDS))
        print("chain", (add.s(1, 1) | add.s(10)).delay().get(WAIT_SECONDS))
        print("chord", celery.chord(add.s(n, 1) for n in range(4))(total.s()).get(WAIT_SECONDS))
        print("retry", fails_once.delay().get(WAIT_SECONDS))
        print("failure", repr(fails.delay().get(WAIT_SECONDS, propagate=False)))
        print("workers", len(app.control.ping(timeout=WAIT_SECONDS, limit=1)))
    finally:
        worker.terminate()
        print("worker's exit status", worker.wait(WAIT_SECONDS))


if __name__ == "__main__":
    main()
