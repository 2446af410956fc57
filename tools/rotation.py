"""Chooses the slow tests that a run of continuous integration leaves out. tests/rotated_tests.txt lists the candidates.

A listed test runs if the recent commits have changed its area, and otherwise on every third day. The day is that of
the last commit, so one commit always selects the same tests."""

import re
import subprocess
import sys
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
TABLE = "tests/rotated_tests.txt"
SHARED_SCRIPTS = "tests/cluster"  # The scripts of other folders import modules from here, too.
DAYS_OF_CYCLE = 3
RECENT_SECONDS = 4 * 3600
IMPORT = re.compile(r"^(?:from|import) (\w+)", re.M)


def git(root: Path, *arguments: str) -> list[str]:
    done = subprocess.run(["git", "-C", root, *arguments], capture_output=True, text=True, check=True)
    return done.stdout.splitlines()


def recent_changes(root: Path, last_commit_time: int) -> set[str]:
    """Returns the paths that have changed shortly before the last commit, or after it."""
    since = f"--since={last_commit_time - RECENT_SECONDS} +0000"
    return {*git(root, "log", since, "--relative", "--no-renames", "--name-only", "--format="),
            *git(root, "diff", "--relative", "--no-renames", "--name-only", "HEAD"),
            *git(root, "ls-files", "--others", "--exclude-standard")}


def scripts_of(root: Path, test: dict[str, Any]) -> set[str]:
    """Returns the project's Python files that the test runs or imports."""
    found: set[Path] = set()
    pending = [Path(word).resolve() for word in test["cmd"] if word.endswith(".py")]
    while pending:
        script = pending.pop()
        if script in found or not script.is_file() or not script.is_relative_to(root):
            continue
        found.add(script)
        for module in IMPORT.findall(script.read_text(encoding="utf-8")):
            pending += [folder / f"{module}.py" for folder in (script.parent, root / SHARED_SCRIPTS)]
    return {str(script.relative_to(root)) for script in found}


def read_areas(root: Path, names: list[str]) -> dict[str, list[str]]:
    """Returns the path prefixes of each listed test. Exits if the table names a test or a path that does not exist."""
    areas: dict[str, list[str]] = {}
    prefixes: list[str] = []
    for number, line in enumerate((root / TABLE).read_text(encoding="utf-8").splitlines(), 1):
        if line.startswith("area:"):
            prefixes = line.split()[1:]
            for prefix in prefixes:
                if not any(root.glob(prefix.rstrip("/") + "*")):
                    sys.exit(f'{TABLE}:{number}: found no path that begins with "{prefix}"')
        elif line and not line.startswith("#"):
            matches = [name for name in names if fnmatchcase(name, line.replace(":", "_"))]
            if not matches:
                sys.exit(f'{TABLE}:{number}: found no test "{line}"')
            areas.update(dict.fromkeys(matches, prefixes))
    return areas


def resting_tests(tests: list[dict[str, Any]], root: Path = ROOT) -> set[str]:
    """Returns the names of the tests that may be left out. Without a git history, that is none."""
    by_name = {test["name"]: test for test in tests}
    areas = read_areas(root, list(by_name))
    try:
        last_commit_time = int(git(root, "log", "-1", "--format=%ct")[0])
        changed = recent_changes(root, last_commit_time)
    except (OSError, subprocess.CalledProcessError):
        return set()
    day = last_commit_time // 86_400
    return {name for turn, (name, prefixes) in enumerate(areas.items())
            if (day - turn) % DAYS_OF_CYCLE != 0
            and changed.isdisjoint(scripts_of(root, by_name[name]))
            and not any(path.startswith(tuple(prefixes)) for path in changed)}
