"""Updates the numbers of the manual that name their constant in a comment, as in `64 KiB<!--key.h kKeyBytesMax-->`.

The comment has the end of a source file's path, and an expression that this file could contain. The number keeps its
kind of unit. A constant behind a unit of time must be a Duration, or a number of milliseconds."""

import re

from sources import Sources

SIZES = {"PiB": 2**50, "TiB": 2**40, "GiB": 2**30, "MiB": 2**20, "KiB": 2**10, "bytes": 1}
TIMES = {"s": 1000, "ms": 1}
SPELLED_TIMES = {"minutes": 60_000, "seconds": 1000}
QUANTITY = r"\d+(?:,\d{3})*(?: (?:[KMGTP]iB|bytes|s|seconds|minutes)\b)?"


def written_like(old: str, value: int) -> str:
    """Writes the value in the largest unit that divides it, among the units of the same kind as that of `old`."""
    digits, _, unit = old.partition(" ")
    units = next((kind for kind in (SIZES, TIMES, SPELLED_TIMES) if unit in kind), {"": 1})
    if int(digits.replace(",", "")) * units[unit] == value:
        return old
    unit = next((name for name, size in units.items() if value % size == 0), "ms")
    return f"{value // units.get(unit, 1):,} {unit}".strip()


def with_quantities(sources: Sources, page: str) -> str:
    def update(mark: re.Match[str]) -> str:
        return written_like(mark[1], sources.number(mark[4], sources.path_of(mark[3]))) + mark[2]

    return re.sub(rf"({QUANTITY})(<!--(\S+\.(?:h|cc)) (.*?)-->)", update, page)
