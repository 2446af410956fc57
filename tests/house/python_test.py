#!/usr/bin/env python3
"""flake8 finds nothing in Python files that are newer than the release, and mypy nothing in those outside tests/."""

import os
import shutil
import subprocess

import tree

FLAKE8 = ["flake8", "--isolated", "--max-line-length=120"]
# Older files that new ones import are read for their types only.
MYPY = ["mypy", "--disallow-untyped-defs", "--ignore-missing-imports", "--follow-imports=silent", "--no-error-summary",
        "--hide-error-context", "--cache-dir=" + os.devnull]


def run(root: str, command: list[str], paths: list[str]) -> list[str]:
    if shutil.which(command[0]) is None:
        raise tree.Skip("found no {}, expected it; tools/packages check installs it".format(command[0]))
    done = subprocess.run(command + paths, cwd=root, capture_output=True, text=True, check=False)
    findings = done.stdout.splitlines()
    if done.returncode != 0 and not findings:
        findings.append("{} failed: {}".format(command[0], done.stderr.strip()))
    return findings


def check(root: str) -> list[str]:
    paths = tree.new_files(root, (".py",))
    findings = run(root, FLAKE8, paths) if paths else []
    typed = [path for path in paths if not path.startswith("tests/")]
    # Scripts of two folders may have the same name, which mypy takes for one module.
    for folder in sorted({os.path.dirname(path) for path in typed}):
        findings += run(root, MYPY, [path for path in typed if os.path.dirname(path) == folder])
    return findings


if __name__ == "__main__":
    tree.run(check)
