#!/usr/bin/env python3
"""Code outside the table of Redis commands tests a command's flags, and neither lists nor compares command names."""

import re

import tree

FOLDERS = ("region/resp/", "region/script/", "region/io/", "region/http/")
ROW = re.compile(r'\{"([a-z_.]+)",\s*-?\d+,\s*k')
COMPARISON = re.compile(
    r'(?:equals\([\w.]*words(?:\[0\]|\.front\(\)),|command(?:\.|->)name\)?\s*(?:[!=]=|\.\w+_with\())'
    r'\s*"([a-z_.]+)"')
LIST = re.compile(r'"[a-z_. ]+"(?:,\s*"[a-z_. ]+")*')
# These files parse the arguments of one particular command without looking up its row.
PARSERS = {"read_ahead.cc": {"get", "mget"}, "auditor.cc": {"atoll.set"}, "key_commands.cc": {"discard"}}


def check(root: str) -> list[str]:
    texts = {path: "\n".join(tree.read_lines(root, path))
             for path in tree.files(root, (".cc", ".h")) if path.startswith(FOLDERS)}
    names = {name for text in texts.values() for name in ROW.findall(text)}
    findings = []
    for path, text in texts.items():
        file = path.rpartition("/")[2]
        if ROW.search(text) or file == "not_offered.cc":
            continue
        found = [one for one in COMPARISON.finditer(text) if one[1] in names - PARSERS.get(file, set())]
        found += [one for one in LIST.finditer(text)
                  if len(words := set(re.findall(r"[a-z_.]+", one[0]))) > 1 and words <= names]
        findings += ["{}:{}: found {}, expected a flag in the rows of the commands".format(
            path, text.count("\n", 0, one.start()) + 1, one[0]) for one in found]
    return findings


if __name__ == "__main__":
    tree.run(check)
