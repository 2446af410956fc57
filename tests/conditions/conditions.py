#!/usr/bin/env python3
"""Takes out one condition of the protocol core after the other and runs what should notice.

    tests/conditions/conditions.py [--seeds 150] [--only TEXT] [--list] [FILE ...]

Each term of an `if` or of a `return` with && or || counts as a condition; taken out, it is the neutral element of its
chain, and the only term of an `if` is false. All of them are compiled once, into a copy of the sources below
build-conditions, and the environment variable CONDITION_OFF names the one that is out. What nobody misses is redundant,
or lacks a test. Prints a line for each condition, and ends with status 1 if one was not missed."""

import argparse
import concurrent.futures
import glob
import os
import re
import shutil
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
COPY = os.path.join(ROOT, "build-conditions")
FILES = ["quorum", "pending_answers", "key_waits", "session_waits", "watermarks", "verdicts", "progress_reports",
         "forward_window", "known_coordinators", "parked_requests", "unsure_writes", "conditional_writes",
         "commits", "acceptor", "missed_updates"]
# The tests of these classes alone take a second, and notice most conditions.
OWN_TESTS = ",".join("[#{}_test]".format(name) for name in FILES + ["markers", "making_markers", "settling"])
SWITCH = """#pragma once
#include <cstdlib>
namespace conditions {
inline const int off = std::getenv("CONDITION_OFF") ? std::atoi(std::getenv("CONDITION_OFF")) : 0;
}
"""
# Neither says what the protocol does: canaries switch bugs on.
SKIPPED = re.compile(r"canary\(|constexpr")


def closing(text, at):
    """The place behind the bracket that closes the one at `at`."""
    depth = 0
    for i in range(at, len(text)):
        depth += text[i] in "([{"
        depth -= text[i] in ")]}"
        if depth == 0:
            return i + 1
    raise ValueError("a bracket is not closed")


def terms_of(text):
    """(operator, [(begin, end)]) of the top level of an expression."""
    depth, begin, found, operators = 0, 0, [], set()
    i = 0
    while i < len(text):
        depth += text[i] in "([{"
        depth -= text[i] in ")]}"
        if depth == 0 and text[i:i + 2] in ("&&", "||"):
            operators.add(text[i:i + 2])
            found.append((begin, i))
            begin = i = i + 2
            continue
        i += 1
    found.append((begin, len(text)))
    return (operators.pop() if len(operators) == 1 else None if not operators else "mixed"), found


class Conditions:
    def __init__(self):
        self.all = []  # (file, line, text)

    def wrap(self, name, source, begin, end, alone):
        """The expression with a switch around each of its terms."""
        text = source[begin:end]
        operator, terms = terms_of(text)
        if operator == "mixed" or (operator is None and not alone) or SKIPPED.search(text):
            return text
        out = []
        for a, b in terms:
            term = text[a:b].strip()
            self.all.append((name, source.count("\n", 0, begin + a) + 1, re.sub(r"\s+", " ", term)))
            neutral = "true" if operator == "&&" else "false"
            out.append("(::conditions::off == {} ? {} : static_cast<bool>({}))".format(len(self.all), neutral, term))
        return (" " + (operator or "") + " ").join(out)

    def rewrite(self, name, source):
        out, at = [], 0
        for match in re.finditer(r"\bif \(|\breturn (?=[^;]*(?:&&|\|\|))", source):
            if match.start() < at:
                continue
            if match.group().startswith("if"):
                begin, end = match.end(), closing(source, match.end() - 1) - 1
                inner = source[begin:end]
                if ";" in inner:
                    begin += inner.rindex(";") + 1
                elif re.match(r"\s*(const )?[\w:]+[*&]* [*&]?\w+ = ", inner):  # a declaration
                    continue
            else:
                begin, end = match.end(), source.index(";", match.end())
            if "[" in source[begin:end] and "{" in source[begin:end]:  # a lambda
                continue
            out += [source[at:begin], self.wrap(name, source, begin, end, match.group().startswith("if"))]
            at = end
        return "".join(out) + source[at:]


def copy_sources(files, conditions):
    os.makedirs(COPY, exist_ok=True)
    names = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True).stdout.split("\n")
    for name in filter(None, names):
        target = os.path.join(COPY, "source", name)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        shutil.copyfile(os.path.join(ROOT, name), target)
        shutil.copymode(os.path.join(ROOT, name), target)
    with open(os.path.join(COPY, "source", "region", "core", "condition_switch.h"), "w") as file:
        file.write(SWITCH)
    for name in files:
        path = os.path.join(COPY, "source", name)
        with open(path) as file:
            source = file.read()
        with open(path, "w") as file:
            file.write('#include "region/core/condition_switch.h"\n#line 1\n' + conditions.rewrite(name, source))


def default_files() -> list[str]:
    return [path for name in FILES for path in glob.glob("region/core/*/{}.cc".format(name), root_dir=ROOT)]


def build():
    source, out = os.path.join(COPY, "source"), os.path.join(COPY, "build")
    if not os.path.exists(os.path.join(out, "build.ninja")):
        subprocess.run(["meson", "setup", out, source, "-Dtests=true", "-Dbatch=true", "-Dwerror=false",
                        "-Dcpp_args=-D_GLIBCXX_ASSERTIONS"], check=True,
                       stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", out, "atoll-sim", "tests/region/region_test"], check=True, stdout=subprocess.DEVNULL)
    return out


def who_misses(out, number, seeds):
    """The first program that fails without the condition; None: none does."""
    environment = dict(os.environ, CONDITION_OFF=str(number))
    simulator = [os.path.join(out, "atoll-sim"), "--quiet", "--until-failure", "--shrink-runs", "0", "--seeds"]
    tests = [os.path.join(out, "tests", "region", "region_test"), "--abort"]
    runs = [("own tests", tests + ["-#", OWN_TESTS]),
            ("simulator", simulator + ["1..{}".format(seeds)]),
            ("region tests", tests + ["~[large]"])]
    for name, last in (("half_broken", 30), ("conditional", 60)):
        scenario = os.path.join(ROOT, "tests", "sim", "scenarios", name + ".toml")
        runs.append((name, simulator + ["1..{}".format(last), "--scenario", scenario]))
    for name, command in runs:
        try:
            result = subprocess.run(command, env=environment, capture_output=True, text=True, errors="replace",
                                    timeout=60 if name == "own tests" else 600)
        except subprocess.TimeoutExpired:
            return name + ": does not end"
        if result.returncode != 0:
            said = re.search(r"VIOLATION seed \d+ .*|^.*: FAILED:$|ensure.*", result.stdout + result.stderr, re.M)
            return name + (": " + said.group().strip() if said else "")
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", metavar="FILE",
                        help="sources; without any, those of the coordinator's and the router's classes")
    parser.add_argument("--seeds", type=int, default=150, help="of the simulator, for each condition")
    parser.add_argument("--only", default="", metavar="TEXT", help="conditions whose line contains this")
    parser.add_argument("--list", action="store_true", help="print the conditions and run nothing")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    args = parser.parse_args()
    conditions = Conditions()
    copy_sources(args.files or default_files(), conditions)
    wanted = [(number, "{}:{}: {}".format(*found)) for number, found in enumerate(conditions.all, 1)]
    wanted = [(number, text) for number, text in wanted if args.only in text]
    if args.list:
        print("\n".join(text for _, text in wanted))
        return 0
    out = build()
    if (noticed := who_misses(out, 0, args.seeds)) is not None:
        print("with every condition in place: " + noticed, file=sys.stderr)
        return 2
    missed = 0
    with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        found = pool.map(lambda one: who_misses(out, one[0], args.seeds), wanted)
        for (_, text), who in zip(wanted, found):
            missed += who is not None
            print("{:<10} {}{}".format("missed" if who else "NOT MISSED", text, "  <- " + who if who else ""),
                  flush=True)
    print("{} of {} conditions are missed when they are taken out".format(missed, len(wanted)))
    return 0 if missed == len(wanted) else 1


if __name__ == "__main__":
    sys.exit(main())
