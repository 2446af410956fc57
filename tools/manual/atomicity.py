"""Updates the lists of commands in the table "What is atomic" from the commands' rows.

A list stands in backquotes, and a comment behind it names its kind, as in `MGET MSET`<!--commands: separate-->.
kind_of() repeats the conditions of the two C++ functions in DECIDERS, and stops the script if their flags change."""

import re

from sources import Sources, Unreadable, enclosed, split

# Each row has a file, a function, and the flags that the function tests, in their order.
DECIDERS = [("region/resp/transactions/key_commands.h", "combines_keys", "kIsolated kScript kAtOnce kEachKey"),
            ("region/resp/connection/way.cc", "moves_or_stores_across_groups",
             "kWrite kPops kBlocks kOneGroup")]
SEVERAL_KEYS = re.compile(r"\+|key_range|counted_keys|stream_keys")


def expanded(expression: str, code: str) -> str:
    """Replaces the constants that the file defines by their definitions."""
    def definition(name: re.Match[str]) -> str:
        found = re.search(rf"constexpr (?:uint64_t|KeySpecs) {name[0]} =([^;]*);", code)
        return expanded(found[1], code) if found else name[0]

    return re.sub(r"\bk[A-Z]\w*", definition, expression).replace("kFastWrite", "kWrite")


def kind_of(flags: set[str], keys: str) -> str:
    if "kWalksDatabase" in flags:
        return "database"
    if flags & {"kScript", "kAtOnce"} or not (SEVERAL_KEYS.search(keys) or "kOtherDatabase" in flags):
        return ""
    pops = "kPops" in flags or ("kBlocks" in flags and "kOneGroup" not in flags)
    return "transaction" if "kWrite" in flags and "kEachKey" not in flags and not pops else "separate"


def check_deciders(sources: Sources) -> None:
    for path, function, expected in DECIDERS:
        start = re.search(rf"bool {function}\([^)]*\) \{{", sources.code[path])
        found = " ".join(re.findall(r"Command::(k\w+)", enclosed(start.string, start.end() - 1) if start else ""))
        if found != expected:
            raise Unreadable(f"found that {function}() tests [{found}], expected [{expected}]; update atomicity.py")


def commands_by_kind(sources: Sources) -> dict[str, list[str]]:
    kinds: dict[str, list[str]] = {}
    for code in (code for path, code in sources.code.items() if path.startswith("region/resp/commands/")):
        for row in re.finditer(r'\{"([a-z_]+)",\s*-?\d+,\s*k', code):
            columns = split(enclosed(re.sub(r'"(?:[^"\\]|\\.)*"', "text", code[row.start():]), 0))
            flags = set(re.findall(r"k\w+", expanded(columns[2], code)))
            kinds.setdefault(kind_of(flags, expanded(columns[3], code)), []).append(row[1].upper())
    return kinds


def with_atomicity(sources: Sources, page: str) -> str:
    check_deciders(sources)
    kinds = commands_by_kind(sources)
    return re.sub(r"`[^`]*`(<!--commands: (\w+)-->)",
                  lambda mark: f"`{' '.join(sorted(kinds[mark[2]]))}`{mark[1]}", page)
