"""Updates the tables of a configuration file's reference from the file's parser.

The parser has a function read_NAME() for each section, whose call of allow() names the section's keys. The page has a
heading and a table for each section. A row keeps its written text, except for a range of the form "from A to B" in its
meaning, and for a number or truth value at the beginning of its default."""

import re

from quantities import QUANTITY, written_like
from sources import Sources, Unreadable, enclosed, split


def section_parsers(code: str) -> dict[str, str]:
    """Returns the body of each function that reads a section, by the section's name."""
    bodies = {start[1].replace("_", ""): enclosed(code, start.end() - 1)
              for start in re.finditer(r" read_(\w+)\([^()]*\) \{", code)}
    names = re.findall(r'"(\w+)"', re.findall(r"document_?\.allow\(\s*\{([^}]*)\}", code)[0])
    if missing := [name for name in names if name.replace("_", "") not in bodies]:
        raise Unreadable(f"found no function read_{missing[0]}() for the section of that name")
    return {name: bodies[name.replace("_", "")] for name in names}


def range_of(sources: Sources, parser: str, body: str, key: str) -> tuple[int, int] | None:
    """Returns None unless the key is a number with a constant range."""
    call = re.search(rf'number(\()"{key}",', body)
    bounds = split(enclosed(body, call.start(1)))[1] if call else ""
    if named := re.search(rf"\b{bounds}(\{{)", sources.code[parser]) if re.fullmatch(r"k\w+", bounds) else None:
        bounds = "{" + enclosed(named.string, named.start(1)) + "}"
    if not bounds.startswith("{"):
        return None
    low, high = split(bounds[1:-1])
    return sources.number(low, parser), sources.number(high, parser)


def default_of(sources: Sources, parser: str, body: str, key: str) -> int | str | None:
    """Returns None unless the key has a constant default. A member of a struct stands for its initial value."""
    call = re.search(rf'(flag|number)(\()"{key}"', body)
    rest = body[call.end(2) + len(enclosed(body, call.start(2))) + 1:] if call else ""
    if call is None or not rest.startswith(".value_or("):
        return None
    value = enclosed(rest, len(".value_or"))
    if call[1] == "flag":
        return f"`{value}`" if value in ("true", "false") else None
    return None if "?" in value or "(" in value else sources.number(value.rpartition(".")[2], parser)


def updated_row(row: str, bounds: tuple[int, int] | None, default: int | str | None) -> str:
    meaning, _, written = row.rpartition(" | ")
    if bounds and (old := re.search(rf"\bfrom ({QUANTITY}) to ({QUANTITY})", meaning)):
        new = f"from {written_like(old[1], bounds[0])} to {written_like(old[2], bounds[1])}"
        meaning = meaning.replace(old[0], new, 1)
    if isinstance(default, str):
        written = re.sub(r"^`(true|false)`", default, written)
    elif default is not None and (old := re.match(QUANTITY, written)):
        written = written_like(old[0], default) + written[old.end():]
    return f"{meaning} | {written}"


def new_row(key: str, bounds: tuple[int, int] | None, default: int | str | None) -> str:
    meaning = "A number from {:,} to {:,}.".format(*bounds) if bounds else "See the example file."
    return f"| `{key}` | {meaning} | {default} |"


def with_settings(sources: Sources, page: str, parser: str) -> str:
    for section, body in section_parsers(sources.code[parser]).items():
        keys = re.findall(r'"(\w+)"', re.findall(r"allow\(\s*\{([^}]*)\}", body)[0])
        heading = re.search(rf"(?m)^## \[+{section}\]+$", page)
        if heading is None:
            page += f"\n## [{section}]\n\n| Key | Meaning | Default |\n| --- | --- | --- |\n"
        start = page.index("| --- |\n", heading.end() if heading else page.rindex("\n## ")) + len("| --- |\n")
        old = re.findall(r"\A(?:\|.*\n)*", page[start:])[0]
        rows, missing = [], dict.fromkeys(keys)
        for row in old.splitlines():
            if names := [name for name in re.findall(r"`(\w+)`", row.split(" | ")[0]) if name in keys]:
                rows.append(updated_row(row, range_of(sources, parser, body, names[0]),
                                        default_of(sources, parser, body, names[0])))
                missing = {key: None for key in missing if key not in names}
        rows += [new_row(key, range_of(sources, parser, body, key), default_of(sources, parser, body, key))
                 for key in missing]
        page = page[:start] + "".join(row + "\n" for row in rows) + page[start + len(old):]
    return page
