"""What the Python jobs of site_queues.py share. That file describes the environment."""

import concurrent.futures
import itertools
import os
import sys
import threading
from typing import Callable

URL = "redis://127.0.0.1:{PORT}/{DATABASE}".format_map(os.environ)


def append(variable: str, name: str) -> None:
    with open(os.environ[variable], "a") as file:
        file.write(name + "\n")


def note(name: str) -> None:
    append("RAN", name)


def produce(enqueue: Callable[[str], object]) -> None:
    stopped = threading.Event()

    def run(producer: int) -> None:
        for number in itertools.takewhile(lambda _: not stopped.is_set(), itertools.count()):
            name = "{}-{}-{}".format(os.environ["SITE"], producer, number)
            enqueue(name)
            append("SENT", name)

    count = int(os.environ["PRODUCERS"])
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        results = pool.map(run, range(count))
        sys.stdin.read()
        stopped.set()
        list(results)
