#!/usr/bin/env python3
"""No class of the product has more methods than a reader can survey. The limit on the length of files does not ensure
that, because a class can have many files. With --list, the largest classes are printed."""

import re
import sys
from collections.abc import Iterator

import tree

METHODS_MAX = 90
NO_CODE = re.compile(r'//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|' r"(?<!\w)'(?:\\.|[^'\\\n])'", re.S)
CLASS = re.compile(r"(?<!enum )\b(?:class|struct) (?:\[\[\w+\]\] )?([\w:]+)(?: final)?(?:\s*:[^{;()]*)?\s*\{")
TEMPLATE_ARGUMENTS = re.compile(r"<[^<>]*>")
METHOD = re.compile(r"[^=(]*(\boperator\b|\()")


def members(code: str, start: int) -> Iterator[str]:
    """Yields the declarations of the class whose body begins at `start`, without what stands in braces."""
    depth, member = 0, ""
    for letter in code[start:]:
        depth += (letter == "{") - (letter == "}")
        if depth < 0:
            return
        if depth == 0:
            member += letter
            if letter in ";}":
                yield member
                member = ""


def is_method(member: str) -> bool:
    while "operator" not in member and TEMPLATE_ARGUMENTS.search(member):
        member = TEMPLATE_ARGUMENTS.sub("", member)
    return METHOD.match(member) is not None and not member.lstrip().startswith((",", "static_assert"))


def classes(root: str) -> Iterator[tuple[int, str, str]]:
    """Yields the number of methods, the name and the place of each class."""
    for path in tree.files(root, tree.CODE):
        if path.startswith("tests/"):
            continue
        code = NO_CODE.sub(lambda found: "\n" * found.group().count("\n"), "\n".join(tree.read_lines(root, path)))
        for found in CLASS.finditer(code):
            line = code.count("\n", 0, found.start()) + 1
            yield sum(map(is_method, members(code, found.end()))), found.group(1), f"{path}:{line}"


def check(root: str) -> list[str]:
    largest = sorted(classes(root), reverse=True)
    if "--list" in sys.argv:
        print(*largest[:10], sep="\n")
    return [f"{place}: found {count} methods in {name}, expected at most {METHODS_MAX}; split the class by its state"
            for count, name, place in largest if count > METHODS_MAX]


if __name__ == "__main__":
    tree.run(check)
