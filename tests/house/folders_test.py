#!/usr/bin/env python3
"""Every source folder outside tests has a row in the architecture page that says what the folder is for and which file
to read first."""

import os
import re

import tree

PAGE = "docs/internals/architecture.md"
ROW = re.compile(r"^\| `([\w/]+)` \| .+ \| `([\w.]+)` \|$")


def check(root: str) -> list[str]:
    first_files = dict(row.groups() for row in map(ROW.match, tree.read_lines(root, PAGE)) if row)
    findings = []
    for folder in sorted({os.path.dirname(path) for path in tree.files(root, tree.CODE)}):
        if folder.split("/")[0] == "tests":
            continue
        names = [entry.name for entry in os.scandir(os.path.join(root, folder)) if entry.is_file()]
        if folder not in first_files:
            findings.append("{}:1: found no row for {}, expected one with its purpose and the file to read "
                            "first".format(PAGE, folder))
        elif first_files[folder] not in names:
            findings.append("{}:1: found no {}/{}, expected the file that the row names".format(
                PAGE, folder, first_files[folder]))
    return findings


if __name__ == "__main__":
    tree.run(check)
