"""APScheduler with its Redis job store. One scheduler stores jobs, and a second one runs them through another port."""

import datetime
import queue
import sys

from apscheduler.jobstores.redis import RedisJobStore
from apscheduler.schedulers.background import BackgroundScheduler

RAN = queue.Queue()


def report(name):
    RAN.put(name)


def scheduler(port):
    started = BackgroundScheduler(jobstores={"default": RedisJobStore(port=int(port))}, timezone="UTC",
                                  job_defaults={"misfire_grace_time": None, "coalesce": True})
    started.start(paused=True)
    return started


def main():
    now = datetime.datetime.now(datetime.timezone.utc)
    first = scheduler(sys.argv[1])
    for name, seconds in (("tomorrow", 86400), ("due", -1), ("cancelled", -2), ("moved", 3600)):
        first.add_job(report, "date", [name], id=name, run_date=now + datetime.timedelta(seconds=seconds))
    first.add_job(report, "interval", ["hourly"], id="hourly", hours=1, next_run_time=now)
    first.remove_job("cancelled")
    first.reschedule_job("moved", trigger="date", run_date=now - datetime.timedelta(seconds=5))
    print("stored", [job.id for job in first.get_jobs()])
    second = scheduler(sys.argv[2])
    second.resume()
    print("ran", sorted(RAN.get(timeout=120) for _ in range(3)))
    second.shutdown()
    print("left", [job.id for job in first.get_jobs()])


if __name__ == "__main__":
    main()
