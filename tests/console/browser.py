"""Headless Chromium with the console open, as the tests and the screenshot script use it."""

import json
import os
import shutil
import sys
import time
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
sys.path += [str(SOURCE / "tests/cluster"), str(SOURCE / "region/http")]

from cluster import SKIPPED, WAIT_SECONDS_MAX, Failed  # noqa: E402

try:
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    from selenium.webdriver.common.action_chains import ActionChains
    from selenium.webdriver.common.keys import Keys
except ImportError:
    webdriver = None
if webdriver is None or not shutil.which("chromium") or not shutil.which("chromedriver"):
    print("skipped: found no chromium, chromedriver or python3-selenium; tools/packages test installs them")
    sys.exit(SKIPPED)

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--hide-scrollbars",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
TABS_MAX = 60


class Browser:
    def __init__(self):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else []):  # Chromium has no sandbox for root.
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        options.add_experimental_option("perfLoggingPrefs", {"enablePage": False})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
        self.resize(1280)

    def close(self):
        self.driver.quit()

    def open(self, address):
        self.driver.get("about:blank")
        self.driver.get(address)

    def go(self, fragment):
        self.run("location.hash = arguments[0]", fragment)

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def resize(self, width, height=800, scale=1):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False})

    def prefer(self, scheme):
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                    {"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector)

    def wait_for(self, text, selector="main"):
        """Waits until an element has the text, and returns how many seconds that took."""
        began = time.monotonic()
        while not any(text in found for found in self.texts(selector)):
            if time.monotonic() - began > WAIT_SECONDS_MAX:
                page = self.texts("body > :not(script)")
                raise Failed("found no {!r} in {}; the page says: {}".format(text, selector, page))
            time.sleep(0.1)
        return time.monotonic() - began

    def type(self, *keys):
        ActionChains(self.driver).send_keys(*keys).perform()

    def tab_to(self, text):
        """Presses Tab until the focus is on a control whose text or name begins with `text`."""
        for _ in range(TABS_MAX):
            if self.run("const e = document.activeElement;"
                        "return e.matches('a, button') ? e.textContent : e.name || ''").startswith(text):
                return
            self.type(Keys.TAB)
        raise Failed("the Tab key does not reach " + text)

    def press(self, text):
        """Uses a link or a button by the keyboard alone."""
        self.tab_to(text)
        self.type(Keys.ENTER)

    def overflows(self):
        """Whether the page is wider than the window."""
        return self.run("return document.documentElement.scrollWidth > innerWidth")

    def errors(self):
        """Returns the exceptions and policy violations since the last call. A refused request is neither."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["level"] == "SEVERE" and entry["source"] != "network"]

    def requested(self):
        """Returns the addresses that pages have requested from the network since the last call."""
        events = [json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance")]
        found = [event["params"]["request"]["url"] for event in events
                 if event["method"] == "Network.requestWillBeSent"]
        return [address for address in found if address.startswith(("http", "ws"))]

    def screenshot(self, path, width, scale=1):
        """Saves the whole page."""
        self.resize(width, 300, scale)
        self.resize(width, self.run("render(); return document.documentElement.scrollHeight"), scale)
        self.driver.save_screenshot(str(path))
