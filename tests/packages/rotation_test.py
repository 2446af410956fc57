#!/usr/bin/env python3
"""Slow tests take turns in continuous integration, unless their area or their scripts have changed."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
import rotation  # noqa: E402

NAMES = ("backup full", "backup feed", "model lists", "unlisted")
LISTED = set(NAMES[:3])
TABLE = "area: tools/backup/\nbackup *\n\n# The models need no other files.\narea:\nmodel lists\n"


class Rotation(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.tests = [{"name": name, "cmd": ["python3", str(self.root / f"tests/{name}.py")]} for name in NAMES]
        self.day = 20_000
        for name in NAMES:
            self.write(f"tests/{name}.py", "import shared\n" if name == "model lists" else "import os\n")
        for path in ("tests/shared.py", "tools/backup/save.cc"):
            self.write(path, "")
        self.write(rotation.TABLE, TABLE)

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def commit_next_day(self) -> None:
        self.day += 1
        variables = {**os.environ, "GIT_COMMITTER_DATE": f"{self.day * 86_400} +0000"}
        for words in (["init", "-q"], ["add", "."], ["commit", "-q", "--allow-empty", "-m", "change"]):
            subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words], cwd=self.root,
                           env=variables, check=True)

    def resting_in_cycle(self, changed: str = "README") -> list[str]:
        """Changes the file on each day of one cycle, and returns the resting tests of all these days."""
        self.commit_next_day()
        resting: list[str] = []
        for _ in range(rotation.DAYS_OF_CYCLE):
            self.write(changed, f"# {self.day}\n")
            self.commit_next_day()
            resting += rotation.resting_tests(self.tests, self.root)
        return resting

    def test_each_listed_test_runs_once_in_a_cycle(self) -> None:
        self.assertCountEqual(self.resting_in_cycle(), [*LISTED] * (rotation.DAYS_OF_CYCLE - 1))

    def test_the_tests_of_a_changed_area_always_run(self) -> None:
        self.assertEqual(set(self.resting_in_cycle("tools/backup/save.cc")), {"model lists"})

    def test_a_test_runs_if_a_script_that_it_imports_has_changed(self) -> None:
        self.assertEqual(set(self.resting_in_cycle("tests/shared.py")), {"backup full", "backup feed"})

    def test_uncommitted_changes_count(self) -> None:
        self.resting_in_cycle()
        self.write("tools/backup/new.cc", "")
        self.write("tests/shared.py", "# edited\n")
        self.assertEqual(rotation.resting_tests(self.tests, self.root), set())

    def test_without_a_history_all_tests_run(self) -> None:
        self.assertEqual(rotation.resting_tests(self.tests, self.root), set())

    def test_an_outdated_table_is_refused(self) -> None:
        for table, message in (("area: gone/\n", ':1: found no path that begins with "gone/"'),
                               ("area:\nrenamed\n", ':2: found no test "renamed"')):
            self.write(rotation.TABLE, table)
            with self.assertRaisesRegex(SystemExit, message):
                rotation.resting_tests(self.tests, self.root)


if __name__ == "__main__":
    unittest.main(verbosity=2)
