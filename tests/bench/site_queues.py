#!/usr/bin/env python3
"""Compares job queues in a stretched cluster with one Valkey behind the same delays.

    tests/bench/site_queues.py --valkey ~/valkey/bin [--libraries sidekiq rq] [--workers idle] [--seconds 8]
    tests/bench/site_queues.py --soak [--rate 100] [--seconds 600]

Three sites are 80 ms apart. Each site has ten producers, which enqueue empty jobs one after the other, and workers.
Valkey's clients pay what a write costs in Atoll: one round trip at the home site, and two elsewhere. Idle workers are
many, and busy workers are too few for the producers. The soak offers Sidekiq's jobs to Atoll at a fixed rate.

The exit status is 1 if a job is lost or repeated, if a rate is below 0.7 of Valkey's, or if the soak falls behind.
Debian has ruby-sidekiq, python3-rq and python3-celery, and npm installs BullMQ. The data is kept in the current
directory."""

import argparse
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from typing import Callable, Iterator, NamedTuple

import servers
from delay_proxy import delayed
from optimized import optimized_build
from valkey_compare import program

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import npm  # noqa: E402
from resp_client import Client  # noqa: E402

SITES = ("eu", "us", "ap")
ROUND_TRIP_SECONDS = 0.08
PRODUCERS = 10  # at each site
PATIENCE_SECONDS = 60
RATIO_MIN, SOAK_RATIO_MIN = 0.7, 0.98


class Library(NamedTuple):
    """The programs read PORT, DATABASE, SITE, PRODUCERS and WORKERS from their environment. Producers run until their
    input ends, and append each acknowledged job to the file SENT. Workers append each job to the file RAN. Sidekiq's
    producers also wait for INTERVAL seconds from one job to the next."""
    producer: list[str]
    worker: list[str]
    queue: str
    workers: dict[str, int]  # at each site
    blocks_once: bool = False  # The workers of a site share one blocked connection.
    warm_up_seconds: int = 2
    seconds: int = 8


def python_library(file: str, queue: str, workers: dict[str, int]) -> Library:
    return Library([sys.executable, file], [sys.executable, file, "work"], queue, workers)


LIBRARIES = {
    "sidekiq": Library(["ruby", "sidekiq_jobs.rb"], ["sidekiq", "-r", "./sidekiq_jobs.rb", "-c", "{WORKERS}"],
                       "queue:default", {"idle": 30, "busy": 5}),
    # A worker fetches jobs one by one until all its slots are full, and only then runs them. It begins again when the
    # queue is empty, so its rate swings with a period of about ten seconds.
    "bullmq": Library(["node", "bullmq_jobs.mjs"], ["node", "bullmq_jobs.mjs", "work"], "bull:jobs:wait",
                      {"idle": 30, "busy": 5}, blocks_once=True, warm_up_seconds=10, seconds=60),
    "rq": python_library("rq_jobs.py", "rq:queue:default", {"idle": 12, "busy": 4}),
    "celery": python_library("celery_tasks.py", "celery", {"idle": 4, "busy": 1}),
}


class Server(NamedTuple):
    name: str
    ports: list[int]  # for the clients of each site
    nodes: list[int]  # These ports have no delay.


class Result(NamedTuple):
    enqueued: float  # jobs per second
    ran: float
    lost: int
    repeated: int


@contextlib.contextmanager
def stretched_atoll(build: str, base_port: int) -> Iterator[Server]:
    command = [os.path.join(build, "atoll"), "dev"]
    with tempfile.TemporaryDirectory(prefix="atoll-bench-", dir=os.getcwd()) as directory:
        place = ["--dir", os.path.join(directory, "dev")]
        try:
            subprocess.run([*command, "up", "--stretched", ",".join(SITES), "--base-port", str(base_port),
                            "--wan-delay", "{:.0f}ms".format(ROUND_TRIP_SECONDS * 500), *place],
                           check=True, stdout=subprocess.DEVNULL)
            ports = [base_port + 100 * site + 1 for site in range(len(SITES))]
            yield Server("Atoll", ports, ports)
        finally:
            subprocess.run([*command, "down", *place], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


@contextlib.contextmanager
def distant_valkey(valkey: str) -> Iterator[Server]:
    with servers.redis_server(valkey) as system, delayed(system.port, ROUND_TRIP_SECONDS) as home, \
            delayed(system.port, 2 * ROUND_TRIP_SECONDS) as elsewhere:
        yield Server("Valkey", [home, elsewhere, elsewhere], [system.port])


@contextlib.contextmanager
def programs(options: argparse.Namespace) -> Iterator[str]:
    """Yields a folder with the programs and, if needed, with BullMQ."""
    installs = "bullmq" in options.libraries and not options.node_modules
    with npm.installed() if installs else tempfile.TemporaryDirectory(prefix="atoll-jobs-") as folder:
        shutil.copytree(os.path.join(HERE, "site_jobs"), folder, dirs_exist_ok=True)
        if options.node_modules:
            os.symlink(os.path.abspath(options.node_modules), os.path.join(folder, "node_modules"))
        yield folder


def comes_true(condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


def blocked_clients(server: Server) -> int:
    count = 0
    for port in server.nodes:
        with Client(port) as client:
            count += int(client.call("INFO", "clients").split(b"blocked_clients:")[1].split()[0])
    return count


def take_backlog(server: Server, database: int, queue: str) -> int:
    """Deletes the waiting jobs, which busy workers would need minutes for, and returns their number."""
    with Client(server.nodes[0]) as client:
        for words in (["SELECT", database], ["MULTI"], ["LLEN", queue], ["DEL", queue]):
            client.call(*words)
        return int(client.call("EXEC")[0])


def measure(server: Server, database: int, library: Library, workers: int, folder: str, seconds: float,
            interval: float = 0) -> Result:
    files = {name: os.path.join(folder, name) for name in ("SENT", "RAN")}
    for path in files.values():
        open(path, "w").close()

    def jobs(name: str) -> list[str]:
        with open(files[name]) as file:
            return file.read().split()

    def start(command: list[str], site: str, port: int) -> "subprocess.Popen[bytes]":
        settings = {"PORT": port, "DATABASE": database, "SITE": site, "PRODUCERS": PRODUCERS, "WORKERS": workers,
                    "INTERVAL": interval, "C_FORCE_ROOT": 1, "PYTHONWARNINGS": "ignore", **files}
        process = subprocess.Popen([word.format_map(settings) for word in command], cwd=folder, stdin=subprocess.PIPE,
                                   env={**os.environ, **{name: str(value) for name, value in settings.items()}},
                                   stdout=sys.stderr, start_new_session=True)
        stack.callback(stop, process)
        return process

    with contextlib.ExitStack() as stack:
        comes_true(lambda: blocked_clients(server) == 0)
        for site, port in zip(SITES, server.ports):
            start(library.worker, site, port)
        if not comes_true(lambda: blocked_clients(server) >= len(SITES) * (1 if library.blocks_once else workers)):
            raise SystemExit("the workers of {} did not begin to wait for jobs".format(server.name))
        producers = [start(library.producer, site, port) for site, port in zip(SITES, server.ports)]
        if not comes_true(lambda: len({job.rpartition("-")[0] for job in jobs("SENT")}) == len(SITES) * PRODUCERS):
            raise SystemExit("some producers of {} have enqueued no job".format(server.name))
        time.sleep(library.warm_up_seconds)
        before, began = [len(jobs(name)) for name in files], time.monotonic()
        time.sleep(seconds)
        enqueued, ran = ((len(jobs(name)) - count) / (time.monotonic() - began) for name, count in zip(files, before))
        for producer in producers:
            assert producer.stdin is not None
            producer.stdin.close()
        if any(producer.wait(PATIENCE_SECONDS) != 0 for producer in producers):
            raise SystemExit("a producer of {} has failed".format(server.name))
        due = len(jobs("SENT")) - take_backlog(server, database, library.queue)
        comes_true(lambda: len(set(jobs("RAN"))) >= due)
        time.sleep(1)  # A repeated job may still be on its way.
    done = jobs("RAN")
    distinct = len(set(done))
    # A job that was enqueued twice and has run once makes `due` too small.
    return Result(enqueued, ran, max(due - distinct, 0), len(done) - min(distinct, due))


def stop(process: "subprocess.Popen[bytes]") -> None:
    """Ends the process, and the workers that it has forked."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def compare(options: argparse.Namespace, atoll: Server, folder: str) -> bool:
    holds = True
    with distant_valkey(program(options, "valkey-server")) as valkey:
        print("library  workers  server  enqueued/s  of Valkey   ran/s  of Valkey  lost  repeated")
        runs = [(name, kind) for name in dict.fromkeys(options.libraries) for kind in dict.fromkeys(options.workers)]
        for database, (name, kind) in enumerate(runs, 1):
            library = LIBRARIES[name]
            seconds = options.seconds or library.seconds
            results = [measure(server, database, library, library.workers[kind], folder, seconds)
                       for server in (valkey, atoll)]
            for server, result in zip((valkey, atoll), results):
                ratios = result.enqueued / results[0].enqueued, result.ran / results[0].ran
                holds &= min(ratios) >= RATIO_MIN and result.lost == result.repeated == 0
                print("{:7}  {:7}  {:6}  {:10.1f}  {:9.2f}  {:6.1f}  {:9.2f}  {:4}  {:8}".format(
                    name, kind, server.name, result.enqueued, ratios[0], result.ran, ratios[1], result.lost,
                    result.repeated), flush=True)
    return holds


def soak(options: argparse.Namespace, atoll: Server, folder: str) -> bool:
    library = LIBRARIES["sidekiq"]
    result = measure(atoll, 1, library, library.workers["idle"], folder, options.seconds or 600,
                     len(SITES) * PRODUCERS / options.rate)
    print("offered {} jobs/s: enqueued {:.1f}/s, ran {:.1f}/s, lost {}, repeated {}".format(options.rate, *result))
    return bool(result.ran >= SOAK_RATIO_MIN * options.rate) and result.lost == result.repeated == 0


def positive(text: str) -> int:
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError("found '{}', expected a whole number above 0".format(text))
    return int(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build, help="the folder of Atoll's programs")
    parser.add_argument("--valkey", metavar="DIR", help="the folder of Valkey's programs (default: PATH)")
    parser.add_argument("--libraries", nargs="+", choices=list(LIBRARIES), default=list(LIBRARIES))
    parser.add_argument("--workers", nargs="+", choices=["idle", "busy"], default=["idle", "busy"])
    parser.add_argument("--seconds", type=positive,
                        help="the time of each measurement (default: 8, but 60 for BullMQ and 600 for --soak)")
    parser.add_argument("--soak", action="store_true", help="run only Sidekiq on Atoll, at a fixed rate")
    parser.add_argument("--rate", type=positive, default=100, help="the soak's jobs per second (default: 100)")
    parser.add_argument("--node-modules", metavar="DIR", help="a folder that has BullMQ, so that npm is not needed")
    parser.add_argument("--base-port", type=int, default=22000)
    options = parser.parse_args()
    if options.soak:
        options.libraries = ["sidekiq"]
    with programs(options) as folder, stretched_atoll(options.build, options.base_port) as atoll:
        return 0 if (soak if options.soak else compare)(options, atoll, folder) else 1


if __name__ == "__main__":
    sys.exit(main())
