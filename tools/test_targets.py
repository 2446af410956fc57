#!/usr/bin/env python3
"""Prints the Ninja targets that a selection of Meson's tests needs, one on each line.

`meson test` builds these targets by itself, but it cannot build some tests while it runs others."""

import argparse
import json
import os
from typing import Any


def introspect(build: str, subject: str) -> list[dict[str, Any]]:
    with open(os.path.join(build, "meson-info", "intro-{}.json".format(subject)), encoding="utf-8") as file:
        return json.load(file)


def is_selected(test: dict[str, Any], wanted: list[str], unwanted: list[str]) -> bool:
    suites = {suite.partition(":")[2] for suite in test["suite"]}
    return suites.isdisjoint(unwanted) and not (wanted and suites.isdisjoint(wanted))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Example: tools/test_targets.py build --suite cluster")
    parser.add_argument("build", help="a configured build folder")
    parser.add_argument("--suite", action="append", default=[], help="select the tests of this suite only")
    parser.add_argument("--no-suite", action="append", default=[], help="leave out the tests of this suite")
    args = parser.parse_args()
    needed = {target for test in introspect(args.build, "tests") if is_selected(test, args.suite, args.no_suite)
              for target in test["depends"]}
    for target in introspect(args.build, "targets"):
        if target["id"] in needed:
            print(os.path.relpath(target["filename"][0], os.path.realpath(args.build)))


if __name__ == "__main__":
    main()
