#!/usr/bin/env python3
"""Only the table of Redis commands lists or compares their names, and only decoders examine the wording of errors."""

import re

import tree

PRODUCT = ("client/", "crdt/", "region/", "storage/", "tools/atoll/", "topology/", "wan/")
ROW = re.compile(r'\{"([a-z_.]+)",\s*-?\d+,\s*k')
COMPARISON = re.compile(
    r'(?:equals\([\w.]*words(?:\[0\]|\.front\(\)),|command(?:\.|->)name\)?\s*(?:[!=]=|\.\w+_with\())'
    r'\s*"([a-z_.]+)"')
LIST = re.compile(r'"[a-z_. +]+"(?:,\s*"[a-z_. +]+")*')
WORDING = re.compile(
    r'(?:\bmessage|\bwhat\(\)|\b(?:error|failure|refusal)_?(?:\.|->)text)'
    r'(?:\.(?:r?find|starts_with|ends_with)\(|\s*[!=]=\s*)(?:"[^"\n]*[A-Za-z][^"\n]*"|(?:\w+::)*k[A-Z]\w+)')
CODE_WORD = re.compile(r'"\(?(?:NOTOFFERED|CROSSSLOT|NOGROUP|WRONGTYPE|TOOLARGE|BUSY|BUSYGROUP|FULL|'
                       r'UNAVAILABLE|NOPERM|NOAUTH|NOSCRIPT|COUNTED|UNKNOWN|BEHIND|TIMEOUT) ')
# These files have words that only resemble commands: keyspace events, rights, workloads and a progress message.
HOMONYMS = ("/key_events.cc", "/access_listing.cc", "/bench_command.cc", "/join.cc")
# These files decode wire formats.
DECODERS = ("region/request/request_codec.cc", "region/request/refusals.h",  "region/io/net/zmtp_curve.cc")


def describe(path: str, found: re.Match[str], expected: str) -> str:
    line = found.string.count("\n", 0, found.start()) + 1
    return "{}:{}: found {}, expected {}".format(path, line, found[0], expected)


def check(root: str) -> list[str]:
    texts = {path: "\n".join(tree.read_lines(root, path))
             for path in tree.files(root, (".cc", ".h")) if path.startswith(PRODUCT)}
    names = {name for text in texts.values() for name in ROW.findall(text)}
    findings = []
    for path, text in texts.items():
        if path not in DECODERS:
            findings += [describe(path, one, "a test of the error's code") for one in WORDING.finditer(text)]
        if path.startswith(("region/resp/", "region/script/")):
            findings += [describe(path, one, "a Failure with an ErrorCode") for one in CODE_WORD.finditer(text)]
        if ROW.search(text) or path.endswith(("/not_offered.cc", *HOMONYMS)):
            continue
        found = [one for one in COMPARISON.finditer(text) if one[1] in names]
        found += [one for one in LIST.finditer(text)
                  if len(words := set(re.findall(r"[a-z_.]+", one[0]))) > 1 and words <= names]
        findings += [describe(path, one, "a flag in the rows of the commands") for one in found]
    return findings


if __name__ == "__main__":
    tree.run(check)
