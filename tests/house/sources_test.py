#!/usr/bin/env python3
"""Every source file compiles alone. Unity files and precompiled headers hide a missing include, which then breaks
the builds that have neither. This check reads the sources that the change at hand touches, or whose header it touches
(headers_test.files_to_read). With --all, or without git, it reads every source."""

import concurrent.futures
import os
import subprocess

import headers_test
import tree


def compile_alone(root: str, source: str) -> list[str]:
    command = headers_test.compiler() + headers_test.SOURCE_FLAGS + ["-I", ".", "-fsyntax-only", "-c", source]
    if source.startswith("tests/canaries/"):
        command.append("-DATOLL_CANARIES")
    done = subprocess.run(command, capture_output=True, text=True, cwd=root, check=False)
    if done.returncode == 0:
        return []
    first = next((line for line in done.stderr.splitlines() if "error:" in line), done.stderr.strip())
    return [f"{source}:1: found a file that does not compile alone, expected it to include what it uses: {first}"]


def check(root: str) -> list[str]:
    # The examples include the installed headers, and the tests that run them compile them.
    sources = [path for path in headers_test.files_to_read(root, ".cc") if not path.startswith("client/examples/")]
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return sum(pool.map(lambda source: compile_alone(root, source), sources), [])


if __name__ == "__main__":
    tree.run(check)
