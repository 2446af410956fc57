#!/usr/bin/env python3
"""Every example of the tutorials runs as written after tools/quickstart, and prints what the page shows."""

import shutil
import subprocess
import unittest

from cluster import main
from installed import Installed
from pages import BUILD, PageTest
from ports import free_ports

NEEDED = ("redis-cli", "curl", "g++", "pkg-config", "meson")


@unittest.skipIf([tool for tool in NEEDED if shutil.which(tool) is None], "needs " + ", ".join(NEEDED))
class GuideTest(PageTest):
    def test_getting_started(self):
        installed = Installed(BUILD)  # The page compiles a program against the C++ library.
        self.addCleanup(installed.remove)
        self.environment.update(PKG_CONFIG_PATH=installed.pkg_config, LD_LIBRARY_PATH=installed.libraries)
        self.run_page_after_quickstart("docs/tutorials/getting-started.md")

    def test_dev_cluster(self):
        self.run_page_after_quickstart("docs/tutorials/region-failure.md")

    def test_console(self):
        self.run_page_after_quickstart("docs/operations/console.md", commands_min=8)

    def test_sessions(self):
        self.run_page_after_quickstart("docs/tutorials/sessions.md")

    def test_conflicts(self):
        self.run_page_after_quickstart("docs/tutorials/conflicts.md")

    def test_locks(self):
        self.run_page_after_quickstart("docs/tutorials/locks.md", commands_min=4)

    def test_undo_flushall(self):
        self.run_page_after_quickstart("docs/tutorials/undo-flushall.md")


@unittest.skipIf(shutil.which("redis-cli") is None, "needs redis-cli")
class TwoClustersTest(PageTest):
    MUST_SUCCEED = True

    def port_for(self, port):
        return super().port_for(port) if port < 7500 else port - 7500 + self.second.base

    def test_three_sites(self):
        self.second = free_ports()
        self.addCleanup(self.second.close)
        self.addCleanup(subprocess.run, "build/atoll dev down --dir orders".split(), cwd=self.dir, capture_output=True)
        self.run_page_after_quickstart("docs/tutorials/three-sites.md")


if __name__ == "__main__":
    main()
