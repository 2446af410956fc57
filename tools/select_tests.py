#!/usr/bin/env python3
"""Prints the names of a selection of Meson's tests, or the Ninja targets that they need, one on each line.

`meson test` builds these targets by itself, but it cannot build some tests while it runs others."""

import argparse
import difflib
import json
import os
import sys
from pathlib import Path
from typing import Any

import rotation

DEFAULT_TIER = Path(__file__).resolve().parents[1] / "tests/default_tier.txt"
Test = dict[str, Any]


def introspect(build: str, subject: str) -> list[dict[str, Any]]:
    return json.loads(Path(build, "meson-info", f"intro-{subject}.json").read_text(encoding="utf-8"))


def suites_of(test: Test) -> set[str]:
    return {suite.partition(":")[2] for suite in test["suite"]}


def known(kind: str, name: str, names: set[str]) -> str:
    """Returns Meson's spelling of the name, which has no colons. Exits if the name is unknown."""
    spelled = name.replace(":", "_")
    if spelled not in names:
        similar = sorted(other for other in names if spelled in other) or difflib.get_close_matches(spelled, names)
        sys.exit(f'found no {kind} "{name}"; `tools/test --long --list` names the tests, of which a few need --full'
                 + "".join(f"\n  similar: {other}" for other in similar[:10]))
    return spelled


def in_suites(tests: list[Test], *suites: str) -> set[str]:
    return {test["name"] for test in tests if suites_of(test).intersection(suites)}


def default_tier(tests: list[Test]) -> set[str]:
    names = {test["name"] for test in tests}
    lines = DEFAULT_TIER.read_text(encoding="utf-8").splitlines()
    added = {known(f"test for {DEFAULT_TIER.name}'s line", line[2:], names) for line in lines if line.startswith("+ ")}
    removed = {line[2:].replace(":", "_") for line in lines if line.startswith("- ")}
    return (in_suites(tests, "fast") - in_suites(tests, "check") - removed) | added


def resting(tests: list[Test]) -> set[str]:
    """Returns the tests that the rotation leaves out. The default tests always run."""
    rotated = [test for test in tests if "long" not in suites_of(test)]
    return rotation.resting_tests(rotated) - default_tier(tests)


def select(tests: list[Test], args: argparse.Namespace) -> list[Test]:
    names = {test["name"] for test in tests}
    suites = {suite for test in tests for suite in suites_of(test)}
    if args.name or args.suite:
        chosen = {known("test", name, names) for name in args.name}
        chosen |= in_suites(tests, *(known("suite", suite, suites) for suite in args.suite))
    else:
        chosen = default_tier(tests) if args.tier == "default" else names - in_suites(tests, "check", "long")
    if args.tier == "remaining":
        chosen -= default_tier(tests)
    if args.long:
        chosen |= in_suites(tests, "long")
    if os.environ.get("ATOLL_ROTATE_TESTS") and not args.name:
        chosen -= resting(tests)
    if args.part:
        cluster = in_suites(tests, "cluster")
        chosen &= cluster if args.part == "cluster" else names - cluster
    return [test for test in tests if test["name"] in chosen]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Example: tools/select_tests.py build --suite crdt")
    parser.add_argument("build", help="a configured build folder")
    parser.add_argument("--tier", choices=["default", "full", "remaining"], default="default")
    parser.add_argument("--name", action="append", default=[], help="select this test instead of a tier")
    parser.add_argument("--suite", action="append", default=[], help="select this suite instead of a tier")
    parser.add_argument("--long", action="store_true", help="add the suite long")
    parser.add_argument("--part", choices=["cluster", "other"], help="keep only the suite cluster, or only the rest")
    parser.add_argument("--targets", action="store_true", help="print the targets instead of the names")
    parser.add_argument("--with-untested", action="store_true",
                        help="add the programs that no tier builds, such as the benchmarks")
    parser.add_argument("--resting", action="store_true",
                        help="print the slow tests that are left out if ATOLL_ROTATE_TESTS is set")
    args = parser.parse_args()
    all_tests = introspect(args.build, "tests")
    tests = select(all_tests, args)
    lines = sorted(resting(all_tests)) if args.resting else [test["name"] for test in tests]
    if args.targets:
        needed = {target for test in tests for target in test["depends"]}
        targets = introspect(args.build, "targets")
        if args.with_untested:
            tested = {target for test in all_tests if "long" not in suites_of(test) for target in test["depends"]}
            needed |= {target["id"] for target in targets if target["type"] == "executable"} - tested
        lines = [os.path.relpath(target["filename"][0], os.path.realpath(args.build))
                 for target in targets if target["id"] in needed]
    for line in lines:
        print(line)


if __name__ == "__main__":
    main()
