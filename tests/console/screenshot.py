#!/usr/bin/python3
"""Makes the README's picture of the console: a development cluster under load, with one link cut.

    tests/console/screenshot.py      # after a build; takes a minute, and needs pngquant"""

import itertools
import math
import subprocess
import time

from browser import SOURCE, Browser
from cluster import Cluster
from resp_client import Client

PICTURE = SOURCE / "docs/console.png"


def write_for(clients, seconds):
    began = time.monotonic()
    for number in itertools.count():
        if time.monotonic() - began > seconds:
            return
        clients[number % len(clients)].call("INCR", "visits:{}".format(number % 100))
        time.sleep(0.006 + 0.003 * math.sin(time.monotonic() / 3))


def main():
    browser = Browser()
    try:
        with Cluster(wan_delay="40ms") as cluster:
            cluster.dev("cut", "--link", "eu", "us")
            clients = [Client(cluster.port(node)) for node in cluster.names()]
            write_for(clients, 8)
            browser.prefer("light")
            browser.open("http://127.0.0.1:{}/console".format(cluster.processes()["eu-1"]["http"]))
            write_for(clients, 31)
            browser.screenshot(PICTURE, 1200)
    finally:
        browser.close()
    subprocess.run(["pngquant", "--force", "--strip", "--nofs", "--output", PICTURE, "128", PICTURE], check=True)


if __name__ == "__main__":
    main()
