"""RQ, with the producer on the first port and the workers on the second. Its key names cannot hold a hash tag."""

import datetime
import multiprocessing
import sys
import time

from redis import Redis
from rq import Queue, Retry, Worker
from rq.command import send_shutdown_command

first, second = (Redis("127.0.0.1", int(port), int(sys.argv[1])) for port in sys.argv[3:])
queue = Queue("mail", connection=first)


def work(name):
    Worker(["mail"], name=name, connection=second).work(with_scheduler=True, logging_level="CRITICAL")


def until(holds):
    while not holds():
        time.sleep(0.02)


def result(job):
    until(lambda: job.is_finished and job.latest_result())
    return job.return_value()


def failures(job, count):
    """RQ keeps the results of each job in a stream."""
    until(lambda: len(job.results()) == count and job in queue.failed_job_registry)
    return [one.exc_string.split()[-1] for one in job.results()]


jobs = queue.enqueue_many([Queue.prepare_data("math.factorial", [n]) for n in range(1, 6)])
last = queue.enqueue("math.factorial", 6, depends_on=jobs)
queue.enqueue("math.factorial", 7).cancel()
print("queued", queue.count, last.get_status())
workers = {name: multiprocessing.Process(target=work, args=[name]) for name in ("ada", "bob")}
for worker in workers.values():
    worker.start()
try:
    print("results", [result(job) for job in jobs], result(last))
    print("scheduled", result(queue.enqueue_in(datetime.timedelta(seconds=1), "math.factorial", 8)))
    failing = queue.enqueue("operator.truediv", 1, 0, retry=Retry(max=2))
    print("failed", failures(failing, 1))
    print("requeued", failures(failing.requeue(), 2))
    print("counts", queue.count, queue.finished_job_registry.count, queue.canceled_job_registry.count,
          Worker.count(first))
    for name, worker in workers.items():
        send_shutdown_command(first, name)
        worker.join()
    print("workers", Worker.count(first))
finally:
    for worker in workers.values():
        worker.terminate()
