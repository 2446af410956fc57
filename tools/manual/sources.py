"""Reads constants and structs from the C++ sources without a compiler.

The parsing relies on the layout that clang-format gives the sources. It covers the forms that the manual needs, and
raises Unreadable for any other form."""

import ast
import operator
import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

FOLDERS = ("client", "crdt", "region", "storage", "tools/atoll", "topology", "wan")
# A duration is evaluated in milliseconds.
DURATIONS = {"millis": 1, "seconds": 1000, "minutes": 60_000, "hours": 3_600_000}
BUILT_IN = {"true": 1, "false": 0, "UINT8_MAX": 2**8 - 1, "UINT16_MAX": 2**16 - 1, "UINT32_MAX": 2**32 - 1}
OPERATORS: dict[type, Callable[[int, int], int]] = {
    ast.Add: operator.add, ast.Sub: operator.sub, ast.Mult: operator.mul, ast.Div: operator.floordiv,
    ast.LShift: operator.lshift, ast.RShift: operator.rshift}


class Unreadable(Exception):
    """The sources lack a definition that the manual needs, or have it in an unknown form."""


def without_comments(code: str) -> str:
    return re.sub(r'("(?:[^"\\\n]|\\.)*")|//.*', lambda match: match[1] or "", code)


def enclosed(code: str, opening: int) -> str:
    """Returns the text between the bracket at `opening` and its partner."""
    depth = 0
    for at in range(opening, len(code)):
        depth += (code[at] in "({[") - (code[at] in ")}]")
        if depth == 0:
            return code[opening + 1:at]
    raise Unreadable(f"found no end of {code[opening:opening + 40]!r}")


def split(code: str, brackets: str = "(){}[]") -> list[str]:
    """Splits a list at the commas that stand outside all `brackets`."""
    parts, depth = [""], 0
    for letter in code:
        depth += (letter in brackets[::2]) - (letter in brackets[1::2])
        if letter == "," and depth == 0:
            parts.append("")
        else:
            parts[-1] += letter
    return [" ".join(part.split()) for part in parts if part.strip()]


@dataclass
class Struct:
    path: str
    name: str
    body: str  # The body has no comments.

    def member_type(self, name: str) -> str | None:
        """Returns the declared type of a data member, which may share its declaration with other members."""
        code = self.body
        while (shorter := re.sub(r"\{[^{}]*\}", "@", code)) != code:
            code = shorter
        for statement in re.sub(r"\)( const)? @", ");", code).split(";"):
            names = [re.sub(r" = .*|@", "", part) for part in split(statement, "()<>")]
            if names and not names[0].startswith("using "):
                kind, _, names[0] = names[0].rpartition(" ")
                if kind and name in names:
                    return kind
        return None


class Sources:
    def __init__(self, root: Path) -> None:
        self.root = root

    def text(self, path: str) -> str:
        return (self.root / path).read_text()

    @cached_property
    def code(self) -> dict[str, str]:
        """Maps the path of each C++ file of the product to its text without comments."""
        paths = [str(path.relative_to(self.root)) for folder in FOLDERS
                 for path in sorted((self.root / folder).rglob("*")) if path.suffix in (".h", ".cc")]
        return {path: without_comments(self.text(path)) for path in paths}

    def find(self, word: str, pattern: str, near: str, folder: str = "") -> tuple[str, re.Match[str]] | None:
        """Returns the match that a file `near` would see: its own, that of an included header, or the closest one."""
        includes = re.findall(r'#include "(.*)"', self.code[near])
        found = [(path, match) for path, code in self.code.items()
                 if word in code and (path == near or path.endswith(".h")) and (match := re.search(pattern, code))]
        if not found:
            return None
        return min(found, key=lambda one: (
            not one[0].startswith(folder), one[0] != near, one[0] not in includes,
            -len(set(Path(one[0]).parents) & set(Path(near).parents))))

    def struct(self, qualified: str, near: str) -> Struct | None:
        """A namespace in the name selects the top-level folder of the same name."""
        folder, _, name = qualified.rpartition("::")
        found = self.find(name, rf"\b(?:struct|class) {name} (?:: (\w+) )?\{{", near, folder)
        if found is None:
            return None
        path, start = found
        base = self.struct(start[1], path) if start[1] else None
        return Struct(path, name, enclosed(start.string, start.end() - 1) + (base.body if base else ""))

    def path_of(self, ending: str) -> str:
        paths = [path for path in self.code if ("/" + path).endswith("/" + ending)]
        if len(paths) != 1:
            raise Unreadable(f"found {len(paths)} source files whose paths end in {ending}, expected one")
        return paths[0]

    def number(self, expression: str, near: str) -> int:
        """Evaluates an integer expression of the file `near`."""
        def constant(match: re.Match[str]) -> str:
            if match[0] in BUILT_IN:
                return str(BUILT_IN[match[0]])
            found = self.find(match[0], rf"(?:constexpr [^;=()]*|, |_t |Duration ){match[0]} =\s([^;]*);", near)
            if found is None:
                raise Unreadable(f"found no definition of {match[0]} for {near}")
            return str(self.number(split(found[1][1])[0], found[0]))

        text = re.sub(r"Duration::(\w+)\(", lambda match: f"{DURATIONS.get(match[1])} * (", expression)
        text = re.sub(r"\b\w+_t\{([^{}]*)\}", r"(\1)", re.sub(r"\w+::|static_cast<\w+>|'", "", text))
        text = re.sub(r"\b[A-Za-z]\w*", constant, re.sub(r"(?<=\d)[uUlL]+\b", "", text))
        try:
            return evaluate(ast.parse(text, mode="eval").body)
        except (SyntaxError, KeyError) as error:
            raise Unreadable(f"found {expression!r} in {near}, expected an integer expression") from error


def evaluate(node: ast.expr) -> int:
    if isinstance(node, ast.BinOp):
        return OPERATORS[type(node.op)](evaluate(node.left), evaluate(node.right))
    if isinstance(node, ast.Constant) and isinstance(node.value, int):
        return node.value
    raise SyntaxError
