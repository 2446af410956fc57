#!/usr/bin/env python3
"""Every source folder outside tests belongs to a part of the architecture page, and the files of each part exist."""

import os
import re

import tree

PAGE = "docs/internals/architecture.md"
PART = re.compile(r"^\| [^|]+ \| [^|]+ \| (`[\w/`, ]+`) \| `([\w.]+)` \|$")


def check(root: str) -> list[str]:
    code = tree.files(root, tree.CODE)
    named = ["tests/"]
    findings = []
    for part in filter(None, map(PART.match, tree.read_lines(root, PAGE))):
        folders = tuple(folder + "/" for folder in re.findall(r"[\w/]+", part[1]))
        named += folders
        findings += [f"{PAGE}:1: found no {folder}, expected the folder that a part names"
                     for folder in folders if not os.path.isdir(os.path.join(root, folder))]
        if not any(path.startswith(folders) and os.path.basename(path) == part[2] for path in code):
            findings.append(f"{PAGE}:1: found no {part[2]} in {part[1]}, expected the file to read first")
    # The files that lie above the folders of several parts wire those parts together.
    return findings + [f"{PAGE}:1: found no part with {folder}, expected one that explains the folder"
                       for folder in sorted({os.path.dirname(path) + "/" for path in code})
                       if not any(folder.startswith(name) or name.startswith(folder) for name in named)]


if __name__ == "__main__":
    tree.run(check)
