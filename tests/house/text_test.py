#!/usr/bin/env python3
"""What every file looks like: no tabs, no blanks at the end of a line, no marks for later, no paths of one machine,
no link to a page, heading or file that does not exist, and no link from a user's page into the internals."""

import itertools
import os
import re

import tree

# Written in two parts, so that this file passes.
MARK = re.compile(r"\b(" + "|".join(["TO" + "DO", "FIX" + "ME", "X" + "XX", "HA" + "CK"]) + r")\b")
MACHINE_PATH = re.compile(r"(?<![\w.$}])/(?:" + "|".join(["ho" + "me/", "ro" + "ot/", "Us" + "ers/", "wo" + "rk/"]) + ")")
LINK = re.compile(r"\]\(([^)\s]+)\)")
HEADING = re.compile(r" {0,3}#{1,6} +(.+?)(?: +#+)?$")
# A page that code names. After a quotation mark it is data, such as the name of a file that a test writes.
PAGE = re.compile(r"(?<![\w./'\"-])docs/[\w./-]*\w(?:#[\w-]+)?")
INTERNALS = "docs/internals/"
USER_PAGE = re.compile(r"README\.md|SECURITY\.md|docs/(?!internals/).*")
# These links offer the other book as a whole.
LINKS_TO_INTERNALS = {("README.md", INTERNALS + "README.md"), ("docs/README.md", INTERNALS + "README.md")}


def check_line(line):
    if "\t" in line:
        yield "found a tab, expected blanks"
    if line != line.rstrip():
        yield "found blanks at the end of the line, expected none"
    mark = MARK.search(line)
    if mark:
        yield "found {}, expected the work done or an issue about it".format(mark.group(1))
    path = MACHINE_PATH.search(line)
    if path:
        yield "found a path of one machine ({}...), expected a relative one".format(path.group(0))


def anchors(root, path):
    """What GitHub lets links name in a page: each heading in small letters, without punctuation, with '-' for blanks."""
    found = []
    in_code = False
    for line in tree.read_lines(root, path):
        in_code ^= line.lstrip().startswith("```")
        heading = HEADING.match(line)
        if heading and not in_code:
            text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading.group(1)).lower()
            found.append(re.sub(r"[^\w -]", "", text).replace(" ", "-"))
        if not in_code:
            found += re.findall(r'<a id="([\w-]+)">', line)  # Such an anchor keeps the links to a moved heading alive.
    # The second heading of one name ends in -1, the third in -2.
    return {anchor + ("-{}".format(found[:at].count(anchor)) if anchor in found[:at] else "")
            for at, anchor in enumerate(found)}


def check_target(root, path, target):
    """What is wrong with a link or a name that leads from `path` to `target`, "FILE#HEADING", or None."""
    file, _, heading = target.partition("#")
    file = os.path.normpath(os.path.join(os.path.dirname(path), file)) if file else path
    if not os.path.exists(os.path.join(root, file)):
        return "found a link to {}, expected a file that is there".format(target)
    if USER_PAGE.fullmatch(path) and (file + "/").startswith(INTERNALS) and (path, file) not in LINKS_TO_INTERNALS:
        return "found a link to {}, expected none into the internals; move the fact to a user's page".format(target)
    if heading and file.endswith(".md") and heading not in anchors(root, file):
        return "found a link to {}, expected a heading of {}".format(target, file)
    return None


def check_links(root, path, line):
    """In a page, its links; elsewhere, the pages that comments name."""
    if path.endswith(".md"):
        wrong = [check_target(root, path, target) for target in LINK.findall(line) if not re.match(r"[a-z]+:", target)]
    else:
        wrong = [check_target(root, "", target) for target in PAGE.findall(line)]
    return filter(None, wrong)


def check_file(root, path):
    lines = tree.read_lines(root, path)
    findings = []
    for number, line in enumerate(lines, 1):
        for wrong in itertools.chain(check_line(line), check_links(root, path, line)):
            findings.append("{}:{}: {}".format(path, number, wrong))
    if lines[-1] != "" or (len(lines) > 1 and lines[-2] == ""):
        findings.append("{}:{}: found another end, expected exactly one line feed at the end".format(path, len(lines)))
    if path.endswith(".h") and lines[0] != "#pragma once":
        findings.append("{}:1: found another first line, expected #pragma once".format(path))
    if path.endswith(tree.CODE) and not re.fullmatch(r"[a-z0-9_]+\.(h|cc)", os.path.basename(path)):
        findings.append("{}:1: found another name, expected snake_case".format(path))
    return findings


def check(root):
    return [finding for path in tree.sources(root) for finding in check_file(root, path)]


if __name__ == "__main__":
    tree.run(check)
