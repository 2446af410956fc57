#!/usr/bin/env python3
"""Opens the manual's site from its files in Chromium, searches it, and reads it in a window as narrow as a phone."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from browser import SOURCE, Browser
from cluster import wait_until

QUESTIONS = {
    "CROSSSLOT": "concepts/groups",
    "Sidekiq": "reference/libraries",
    "disk full": "operations/troubleshooting",
    "restore to a time": "operations/backup",
    "add a node": "operations/nodes",
    "renew certificate": "operations/tls",
    "rolling upgrade": "operations/upgrading",
    "firewall": "operations/ports",
    "rate limiter": "tutorials/locks",
    "atoll_outbox_bytes": "reference/metrics",
    "BUSY": "operations/troubleshooting",
    "eviction": "operations/sizing",
    "time complexity": "reference/performance",
    "change password": "operations/users",
    "how do I add a node?": "operations/nodes",
    "error: NOPERM": "reference/redis",
    "--sentinel-primary": "operations/migrating",
    "kuberne": "operations/kubernetes",
    "value size limit": "reference/limits",
    "OOM": "operations/sizing",
    "HGETALL": "reference/redis",
    "Django Celery": "operations/web-application",
    "RPO": "concepts/guarantees",
    "uninstall": "operations/install",
    "ElastiCache": "operations/migrating",
    "known issues": "operations/known-issues",
    "AtollDiskFull": "operations/alerts",
}
RESULTS = "return [...document.querySelectorAll('.md-search-result__item > a:first-child')].map(a => a.pathname)"


@unittest.skipIf(shutil.which("mkdocs") is None, "needs mkdocs; tools/packages site installs it")
class Site(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.site = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run(["mkdocs", "build", "-f", SOURCE / "tools/manual/mkdocs.yml", "-d", cls.site], check=True)
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def tearDown(self):
        self.assertEqual((self.browser.errors(), self.browser.requested()), ([], []))

    def enter(self, text):
        """Enters the text in one event, so that no results appear for a part of it."""
        self.browser.run("const field = document.forms.search.query; field.value = arguments[0];"
                         "field.dispatchEvent(new Event('keyup'))", text)

    def open_search(self, page):
        self.browser.resize(1280)
        self.browser.open((self.site / page).as_uri())
        self.browser.driver.find_element("name", "query").click()

    def first_pages(self, question):
        self.enter("")
        self.browser.wait_for("Type to start", ".md-search-result__meta")
        self.enter(question)
        wait_until("the search finds " + question, lambda: self.browser.run(RESULTS))
        return [path.rpartition("/docs/")[2].removesuffix(".html") for path in self.browser.run(RESULTS)[:3]]

    def test_search_has_the_right_page_among_its_first_three(self):
        self.open_search("index.html")
        for question, page in QUESTIONS.items():
            with self.subTest(question):
                self.assertIn(page, self.first_pages(question))

    def test_search_prefers_an_explanation_to_the_changelog(self):
        self.open_search("index.html")
        self.assertEqual(self.first_pages("failover")[0], "concepts/guarantees")

    def test_search_starts_although_the_reader_types_while_the_index_loads(self):
        self.browser.resize(1280)
        self.browser.open((self.site / "index.html").as_uri())
        # The questions alternate, because the theme ignores a keystroke that changes nothing.
        self.browser.run("const field = document.forms.search.query;"
                         "field.addEventListener('focus', () => { window.typing = setInterval(() => {"
                         "  field.value = field.value === 'firewall' ? 'firewalls' : 'firewall';"
                         "  field.dispatchEvent(new Event('keyup')); }) }, { once: true })")
        self.browser.driver.find_element("name", "query").click()
        self.browser.wait_for("matching documents", ".md-search-result__meta")
        self.browser.run("clearInterval(window.typing)")

    def test_search_of_the_internals_finds_a_rule(self):
        self.open_search("docs/internals/architecture.html")
        self.assertIn("internals/replication/quorums", self.first_pages("receipts"))

    def test_search_field_names_its_part_of_the_manual(self):
        self.open_search("docs/internals/architecture.html")
        self.first_pages("receipts")
        self.browser.run("document.forms.search.query.blur()")
        self.assertEqual(self.browser.run("return document.forms.search.query.placeholder"), "Search the internals")

    def test_each_book_shows_its_own_tabs_and_leads_to_the_other_book(self):
        self.browser.resize(1280)
        for page, own, foreign, other in (("docs/reference/limits.html", "Tutorials", "Replication", "internals/"),
                                          ("docs/internals/storage.html", "Replication", "Tutorials", "")):
            self.browser.open((self.site / page).as_uri())
            tabs = self.browser.run("return [...document.querySelectorAll('.md-tabs__link')]"
                                    ".map(a => [a.textContent.trim(), a.href])")
            self.assertIn(own, dict(tabs))
            self.assertNotIn(foreign, dict(tabs))
            self.assertEqual(tabs[-1][1], (self.site / f"docs/{other}index.html").as_uri())

    def test_logo_leads_to_the_first_page(self):
        self.browser.open((self.site / "docs/reference/limits.html").as_uri())
        self.assertEqual(self.browser.run("return document.querySelector('.md-logo').href"),
                         (self.site / "index.html").as_uri())

    def test_every_page_fits_400_pixels_and_shows_its_pictures(self):
        self.browser.resize(400)
        for page in sorted(set(self.site.rglob("*.html")) - {self.site / "404.html"}):
            with self.subTest(str(page)):
                self.browser.driver.get(page.as_uri())
                self.assertFalse(self.browser.overflows())
                # The theme hides what is wider than the window, so the text has to be measured too.
                self.assertLessEqual(self.browser.run("return document.querySelector('.md-content').scrollWidth"), 400)
                self.assertTrue(self.browser.run("return [...document.images].every(image => image.naturalWidth)"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
