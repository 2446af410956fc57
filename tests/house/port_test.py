#!/usr/bin/env python3
"""At the Redis port, the pipeline names no transaction, and no handler reads how its task is driven."""

import re

import tree

# Each row has the beginning of a path, what such files must not contain, and what they should use instead.
RULES = [
    ("region/resp/connection/pipeline",
     re.compile(r"resp/transactions/|\b(?:Execution|Transaction|LockedGroups|SharedCommits|Control::exec|Way::exec)\b"),
     "a way of way.h"),
    ("region/resp/commands/",
     re.compile(r"resp/connection/|\b(?:Attempt|Isolation|RunsOn|is_step|is_patient|paused_for|"
                r"awaits_isolation|delays_pipeline)\b"),
     "a function that Conversation offers to handlers"),
    (("region/resp/connection/way", "region/resp/dispatch/fallback"), re.compile(r"\bis_in\b"),
     "a flag or the keys of the command's row"),
]


def check(root: str) -> list[str]:
    findings = []
    for path in tree.files(root, (".cc", ".h")):
        for _, forbidden, expected in (rule for rule in RULES if path.startswith(rule[0])):
            for number, line in enumerate(tree.read_lines(root, path), 1):
                if found := forbidden.search(line):
                    findings.append("{}:{}: found {}, expected {}".format(path, number, found[0], expected))
    return findings


if __name__ == "__main__":
    tree.run(check)
