#!/usr/bin/env python3
"""clang-tidy finds nothing in C++ files that are newer than the release; .clang-tidy has the checks. Of these it reads
those that the change at hand touches (tree.touched_files), with --all every one.

The files of one layer are read together, as one source that includes them all: clang-tidy takes most of its time for
the headers of libraries. Where two of them do not compile together, they are read in halves."""

import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

import headers_test
import tree

TIDY = "clang-tidy-22"
FLAGS = headers_test.SOURCE_FLAGS + ["-w"]  # The build reports the warnings.
FINDING = re.compile(r"^(\S+:\d+):\d+: (?:warning|error): (.*?)(?:,-warnings-as-errors)?(\]?)$", re.M)
NOT_COMPILED = "clang-diagnostic-error"
EXAMPLES = "client/examples/"  # They include the headers as they are installed, so each is read alone.


def read_together(root: str, paths: list[str], new: list[str]) -> list[str]:
    """What clang-tidy finds in the files `new` when it reads `paths` and what they include."""
    # Names in the filter are ends of paths.
    only = json.dumps([{"name": os.path.join(root, path)} for path in new])
    with tempfile.NamedTemporaryFile("w", suffix=".cc") as unit, tempfile.TemporaryDirectory() as installed:
        if paths[0].startswith(EXAMPLES):
            subprocess.run([sys.executable, os.path.join(root, "client/install_headers.py"), root,
                            os.path.join(installed, "atoll")], check=True)
        unit.writelines('#include "{}"\n'.format(path) for path in paths)
        unit.flush()
        command = [TIDY, "--quiet", "--config-file=" + os.path.join(root, ".clang-tidy"), "--header-filter=.*",
                   "--line-filter=" + only, unit.name, "--", "-I", root, "-isystem", installed]
        done = subprocess.run(command + FLAGS, capture_output=True, text=True, check=False)
    findings = ["{}: {}{}".format(os.path.relpath(place, root), text, end)
                for place, text, end in FINDING.findall(done.stdout)]
    if done.returncode != 0 and not findings:
        findings.append("{}:1: clang-tidy failed [{}]: {}".format(paths[0], NOT_COMPILED, done.stderr.strip()))
    return findings


def read_in_halves(root: str, paths: list[str], new: list[str]) -> list[str]:
    findings = read_together(root, paths, new)
    if len(paths) > 1 and any(NOT_COMPILED in finding for finding in findings):
        half = len(paths) // 2
        return read_in_halves(root, paths[:half], new) + read_in_halves(root, paths[half:], new)
    return findings


def by_layer(paths: list[str]) -> list[list[str]]:
    """The largest groups come first, so that no processor idles at the end."""
    groups: dict[str, list[str]] = {}
    for path in paths:
        parts = path.split("/")
        layer = "/".join(parts[:2] if parts[0] in ("region", "tests") else parts[:1])
        groups.setdefault(path if path.startswith(EXAMPLES) else layer, []).append(path)
    return sorted(groups.values(), key=len, reverse=True)


def check(root: str) -> list[str]:
    if shutil.which(TIDY) is None:
        raise tree.Skip(f"found no {TIDY}, expected it; tools/packages check installs it")
    new = tree.new_files(root, tree.CODE)
    if "--all" not in sys.argv:
        new = sorted({*new}.intersection(tree.touched_files(root, tree.CODE)))
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        found = pool.map(lambda paths: read_in_halves(root, paths, new), by_layer(new))
        return sorted({finding for findings in found for finding in findings})


if __name__ == "__main__":
    tree.run(check)
