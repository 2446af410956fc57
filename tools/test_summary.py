#!/usr/bin/env python3
"""Reads Meson's test logs (testlog.json) and says how many tests and test cases ran; the last line is the tally.

Each failed test is named with the end of its output, so that the end of a long log says what went wrong.
The tally counts passed tests, failed tests, and skipped cases. A test whose cases were all skipped has not passed.
Exit status 0 only if something ran and nothing failed."""

import argparse
import json
import re
import sys
from collections import defaultdict

PASSED = {"OK", "EXPECTEDFAIL"}
SKIPPED = {"SKIP", "IGNORED"}
EXCERPT_LINES = 25
EXCERPT_COLUMNS = 240

# Catch2: "All tests passed (9 assertions in 3 test cases)" or "test cases: 3 | 2 passed | 1 failed".
# Python's unittest: "Ran 9 tests in 0.1s".
CASES = [
    re.compile(r"^All tests passed \(\d+ assertions? in (\d+) test cases?\)", re.M),
    re.compile(r"^test cases:\s+(\d+) \|", re.M),
    re.compile(r"^Ran (\d+) tests? in ", re.M),
]

# unittest counts its skipped cases in its last line, and gives their reasons with verbosity=2. Other tests print a
# line "skipped: REASON" for each case.
UNITTEST_SKIPS = re.compile(r"^(?:OK|FAILED|NO TESTS RAN) \(.*\bskipped=(\d+)", re.M)
UNITTEST_REASON = re.compile(r"(?:^|\.\.\. )skipped ['\"](.*)['\"]$", re.M)
# unittest leaves skipped classes and subtests out of the number of cases that it has run.
UNCOUNTED_SKIP = re.compile(r"^(?:setUp(?:Class|Module) |  \S).* \.\.\. skipped ['\"]", re.M)
UNITTEST_PASS = re.compile(r"(?:^|\.\.\. )ok$", re.M)
REASON = re.compile(r"^ *skipped: (.+)$", re.M)
NO_REASON = "the test gave no reason"
# No package of .ci/run removes these reasons, so --complete accepts them.
UNAVOIDABLE = re.compile("suite long|tmpfs|CAP_SYS_NICE|this kernel|page faults|so busy|sanitizers|ATOLL_REDIS_8")

# What a test has to say at the end of them all; and RapidCheck's word for each law.
FIGURES = re.compile(r"^figures: (.+)$", re.M)
LAW = re.compile(r"^OK, passed (\d+) tests", re.M)


def output_of(test):
    return (test.get("stdout") or "") + "\n" + (test.get("stderr") or "")


def figures_of(test):
    output = output_of(test)
    figures = FIGURES.findall(output)
    laws = [int(number) for number in LAW.findall(output)]
    if laws:
        figures.append("{} laws held in {} random cases".format(len(laws), sum(laws)))
    return ["{}: {}".format(test["name"], figure) for figure in figures]


def excerpt_of(test: dict) -> list[str]:
    """Returns the last lines of both streams, because Catch2 reports on stdout and unittest on stderr."""
    streams = [(test.get(stream) or "").splitlines() for stream in ("stdout", "stderr")]
    ends = [[line for line in lines if line.strip()][-EXCERPT_LINES:] for lines in streams]
    return ["  | " + line[:EXCERPT_COLUMNS] for lines in ends for line in lines]


def cases_in(output):
    found = [int(number) for pattern in CASES for number in pattern.findall(output)]
    return sum(found) if found else 1


def skip_reasons(test: dict) -> list[str]:
    """Returns one reason for each skipped case."""
    output = output_of(test)
    reasons = UNITTEST_REASON.findall(output)
    reasons += [NO_REASON] * (sum(map(int, UNITTEST_SKIPS.findall(output))) - len(reasons))
    reasons += REASON.findall(output)
    return reasons or ([NO_REASON] if test["result"] in SKIPPED else [])


def cases_run(test: dict) -> int:
    output = output_of(test)
    skipped = len(skip_reasons(test)) - len(UNCOUNTED_SKIP.findall(output))
    return max(cases_in(output) - skipped, len(UNITTEST_PASS.findall(output)))


def tests_in(path: str) -> list[dict]:
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return [json.loads(line) for line in file if line.strip()]
    except FileNotFoundError:
        return []


def main(*arguments: str) -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     epilog="Example: tools/test_summary.py build/meson-logs/testlog*.json")
    parser.add_argument("--complete", action="store_true", help="fail if a case was skipped for a missing package")
    parser.add_argument("logs", nargs="*", help="the logs of `meson test`")
    args = parser.parse_args(arguments)
    tests = [test for path in args.logs for test in tests_in(path)]
    skips = defaultdict(list)
    for test in tests:
        for reason in skip_reasons(test):
            skips[reason].append(test["name"].rpartition(" / ")[2])
            if args.complete and not UNAVOIDABLE.search(reason) and test["result"] in PASSED | SKIPPED:
                test["result"] = "a case must not be skipped here: " + reason
    skipped = sum(map(len, skips.values()))
    passed = [test for test in tests if test["result"] in PASSED and cases_run(test) > 0]
    failed = [test for test in tests if test["result"] not in PASSED | SKIPPED]
    cases = sum(map(cases_run, passed + failed))
    print()
    for test in tests:
        for figure in figures_of(test):
            print(figure)
    for reason, names in sorted(skips.items()):
        print("{} {} skipped: {} ({})".format(len(names), "case" if len(names) == 1 else "cases", reason,
                                              "; ".join(sorted(set(names)))))
    for test in failed:
        print("\n".join(["output of {}:".format(test["name"]), *excerpt_of(test)]))
    for test in failed:
        print("failed: {} ({})".format(test["name"], test["result"].lower()))
    print("{} tests ran, {} test cases in them".format(len(passed) + len(failed), cases))
    print("{} passed, {} failed, {} skipped".format(len(passed), len(failed), skipped))
    if not passed and not failed:
        print("found no test that ran, expected at least one", file=sys.stderr)
        return 1
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
