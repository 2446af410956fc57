#!/usr/bin/env python3
"""The table of features that meet (tests/cluster/CROSSED.md) has each pair once, with tests that exist or a reason."""

import itertools
import os
import re

import tree

TABLE = "tests/cluster/CROSSED.md"
FEATURES = ("databases", "deadlines", "conflicts", "sessions", "rings", "large values", "Redis", "HTTP", "command line",
            "C++", "dead region", "scripts", "ordered types")
# A row may name one of these as its second feature, and no row has to.
PARTNERS = ("rights", "backups")
ROW = re.compile(r"\| ([^|]+), ([^|]+) \| ([^|]+) \| ([^|]*)\|")
TEST = re.compile(r"`([\w/.]+): ([^`]+)`")


def is_there(root: str, path: str, name: str) -> bool:
    """A function of Python, or a test case of C++ by its beginning. A path without a folder lies beside the table."""
    full = os.path.join(root, path if "/" in path else os.path.join(os.path.dirname(TABLE), path))
    if not os.path.exists(full):
        return False
    with open(full, encoding="utf-8") as file:
        text = file.read()
    if path.endswith(".py"):
        return re.search(r"^ *def {}\(".format(re.escape(name)), text, re.M) is not None
    return re.search(r'TEST_CASE\(\s*"{}'.format(re.escape(name)), text) is not None


def check_row(root: str, holds: str, tests: str) -> list[str]:
    named = TEST.findall(tests)
    if not named and not holds.startswith("none: "):
        return ["found no test, expected `FILE: NAME`, or \"none: \" and the reason"]
    return ["found no {} in {}, expected the test that shows the pair".format(name, path)
            for path, name in named if not is_there(root, path, name)]


def check(root: str) -> list[str]:
    findings, seen = [], set()
    for number, line in enumerate(tree.read_lines(root, TABLE), 1):
        row = ROW.fullmatch(line)
        if row is None or row[1] not in FEATURES:
            continue
        pair = frozenset(row.groups()[:2])
        if pair in seen or len(pair.intersection(FEATURES + PARTNERS)) != 2:
            findings.append("{}:{}: found {}, expected two features that no other row has".format(
                TABLE, number, ", ".join(row.groups()[:2])))
        seen.add(pair)
        findings += ["{}:{}: {}".format(TABLE, number, wrong) for wrong in check_row(root, row[3], row[4])]
    return findings + ["{}:1: found no row for {}, {}, expected one".format(TABLE, *pair)
                       for pair in itertools.combinations(FEATURES, 2) if frozenset(pair) not in seen]


if __name__ == "__main__":
    tree.run(check)
