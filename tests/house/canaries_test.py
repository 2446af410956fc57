#!/usr/bin/env python3
"""Every canary stands in the code exactly once, in a file that the second build has, and has one row in
tests/canaries/hunts.def."""

import os
import re

import tree

HEADER = "crdt/base/canary.h"
HUNTS = "tests/canaries/hunts.def"
BUILD = "tests/canaries/meson.build"
USE = re.compile(r'\bcanary\("([^"]*)"\)')
INCLUDE = re.compile(r'^#include "(crdt/base/canary\.h)"')
LISTED_FILES = re.compile(r"^(\w+_with_canaries) = files\(\n(.*?)^\)", re.M | re.S)
HUNT = re.compile(r'^\{"(\w+)",')


def found_in(root, paths, pattern):
    """What the pattern captures -> the places "FILE:LINE" where it stands."""
    places = {}
    for path in paths:
        if not os.path.exists(os.path.join(root, path)):
            continue
        for number, line in enumerate(tree.read_lines(root, path), 1):
            for name in pattern.findall(line):
                places.setdefault(name, []).append("{}:{}".format(path, number))
    return places


def read(root, path):
    return "\n".join(tree.read_lines(root, path)) if os.path.exists(os.path.join(root, path)) else ""


def built_anew(root):
    """Path of a file that the second build compiles -> the place where its layer lists it."""
    second = set(re.findall(r"\w+", re.sub(r"#.*", "", read(root, BUILD))))
    built = {}
    for path in tree.files(root, ("meson.build",)):
        text = read(root, path)
        for found in LISTED_FILES.finditer(text):
            if found.group(1) in second:
                place = "{}:{}".format(path, text.count("\n", 0, found.start()) + 1)
                for name in re.findall(r"'([\w./]+)'", found.group(2)):
                    built[os.path.join(os.path.dirname(path), name)] = place
    return built


def check_build(root, code):
    """The files that may hold canaries are those that the second build compiles anew, and no headers."""
    holders = [place for places in found_in(root, code, INCLUDE).values() for place in places]
    built = built_anew(root)
    findings = []
    for place in holders:
        path = place.split(":")[0]
        if path.endswith(".h"):
            findings.append("{}: found canaries in a header, expected them in .cc files: what includes this one "
                            "would differ between the two builds".format(place))
        elif path not in built:
            findings.append("{}: found a file with canaries, expected it in its layer's list of them (..._with_canaries), "
                            "and that list in {}".format(place, BUILD))
    held = {place.split(":")[0] for place in holders}
    for path, place in built.items():
        if path not in held:
            findings.append("{}: found {}, which does not include {}; list it with the others of its layer".format(
                place, path, HEADER))
    return findings


def check(root):
    code = [path for path in tree.files(root, tree.CODE) if not path.startswith("tests/")]
    used = found_in(root, code, USE)
    hunted = found_in(root, [HUNTS], HUNT)
    findings = check_build(root, code)
    for name, places in (used | hunted).items():
        at = used.get(name, [])
        if len(at) != 1:
            findings.append("{}: found {} uses of the canary {}, expected one: {}".format(
                places[0], len(at), name, ", ".join(at) or "switch it on somewhere, or delete it"))
        if len(hunted.get(name, [])) != 1:
            findings.append("{}: found {} hunts for the canary {} in {}, expected one".format(
                places[0], len(hunted.get(name, [])), name, HUNTS))
    return findings


if __name__ == "__main__":
    tree.run(check)
