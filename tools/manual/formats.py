"""Updates the pages of the internals that list messages, operations, format versions and rules."""

import re
from collections.abc import Iterator
from pathlib import Path

from sources import Sources, Struct, Unreadable, enclosed, split

MESSAGE_TABLE = "topology/peer_messages.def"
MESSAGE_ROW = re.compile(r"^ATOLL_(\w+)_MESSAGE\((\d+), (\w+), (\w+),", re.M)
MESSAGE_SECTIONS = {"CORE": "Inside a region", "WAN": "Between regions", "SERVICE": "Services"}
MESSAGE_HEADERS = {"CORE": "region/core/formats/message.h", "WAN": "wan/core/message.h"}
# These types have the names that the table at the top of peer.md explains.
WIRE_TYPES = {"Bytes": "bin", "BytesView": "bin", "string": "bin", "bool": "bool", "PartitionId": "partition",
              "NodeNumber": "node", "RegionId": "region", "Epoch": "epoch", "Hlc": "stamp", "DotSet": "dots",
              "Dot": "dot", "Key": "key", "KeyView": "key", "Entry": "entry", "Revision": "revision",
              "RegionPlacements": "list of placement"}
# The groups are the comment above a row, the name, the number, the effect, the right, and the remaining columns.
OPERATION = re.compile(r"((?:^//.*\n)*)^ATOLL_OPERATION\((\w+), (\d+), (\w+), (\w+),(.*(?:\n .*)*)", re.M)
GENERATED = "<!-- tools/manual/references.py generates this page from {}. -->"


def table_row(*cells: str) -> str:
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)


def wire_type(sources: Sources, declared: str, near: str) -> str:
    """Describes a C++ type by its encoding. An unknown type keeps its name."""
    if template := re.fullmatch(r"std::(vector|pair)<(.*)>", declared):
        parts = [wire_type(sources, part, near) for part in split(template[2], "<>")]
        return "list of " + parts[0] if template[1] == "vector" else "(" + ", ".join(parts) + ")"
    name = declared.rpartition("::")[2]
    if name in WIRE_TYPES or not name.isidentifier():
        return WIRE_TYPES.get(name, f"`{declared}`")
    if integer := re.fullmatch(r"(u?int\d+)_t", name):
        return integer[1].removesuffix("64")
    if (struct := sources.struct(declared, near)) and "void fields(" in struct.body:
        return "[" + fields(sources, struct) + "]"
    if alias := sources.find(name, rf"using {name} = ([^;]*);", near):
        return wire_type(sources, alias[1][1], alias[0])
    return "uint" if sources.find(name, rf"enum class {name} : uint", near) else f"`{name}`"


def field(sources: Sources, struct: Struct, path: str) -> str:
    """Describes a member such as `time.lead_ms` by its name and its type."""
    first, dot, rest = path.partition(".")
    if reference := re.search(rf"& {first} = ([\w.]+);", struct.body):
        return field(sources, struct, reference[1] + dot + rest)
    owner: Struct | None = struct
    kind = ""
    for name in path.split("."):
        declared = owner and owner.member_type(name)
        if not owner or not declared:
            return f"`{path}`"
        kind = wire_type(sources, declared, owner.path)
        owner = sources.struct(declared, owner.path) if dot and "<" not in declared else None
    name = path.removesuffix(".value")
    return f"`{name}`" if name == kind else f"`{name}` {kind}"


def own_body(struct: Struct) -> str:
    """Leaves out the nested structs, which can have a function fields() too."""
    return re.sub(r"(?ms)^( +)struct \w+ \{$.*?^\1\};", "", struct.body)


def fields(sources: Sources, struct: Struct) -> str:
    """Lists the arguments of the calls in fields(). A semicolon precedes each group that may be omitted."""
    start = re.search(r"void fields\(auto&[^)]*\) \{", own_body(struct))
    if start is None:
        raise Unreadable(f"found no function fields() in {struct.name} of {struct.path}")
    body = enclosed(start.string, start.end() - 1)
    groups = [split(enclosed(body, call.end() - 1))[1 if call[1] else 0:]
              for call in re.finditer(r"\bio(\.behind)?\(", body)]
    return "; ".join(", ".join(field(sources, struct, name) for name in group) for group in groups)


def struct_of(sources: Sources, name: str, near: str) -> Struct:
    struct = sources.struct(name, near)
    if struct is None:
        raise Unreadable(f"found no struct {name} for {near}")
    return struct


def comment_on(sources: Sources, struct: Struct) -> str:
    """Returns the comment above the struct, or behind its opening brace."""
    found = re.findall(rf"((?:^//.*\n)*)struct {struct.name} \{{(.*//.*)?", sources.text(struct.path), re.M)
    return " ".join("".join(found[0]).replace("//", "").split()) if found else ""


def struct_of_service(sources: Sources, name: str, struct_name: str) -> Struct:
    """A service declares its struct in a file that uses the message's number, or in that file's header."""
    for path, code in sources.code.items():
        if re.search(rf"\bmessage_type::{name}\b", code) and (struct := sources.struct(struct_name, path)):
            if Path(struct.path).stem == Path(path).stem:
                return struct
    raise Unreadable(f"found no struct {struct_name} beside a use of message_type::{name}")


def messages(sources: Sources) -> Iterator[tuple[str, str, str, Struct]]:
    """Yields the section, the number, the name and the struct of each message."""
    for layer, number, name, struct_name in MESSAGE_ROW.findall(sources.text(MESSAGE_TABLE)):
        struct = (struct_of(sources, struct_name, MESSAGE_HEADERS[layer]) if layer in MESSAGE_HEADERS
                  else struct_of_service(sources, name, struct_name))
        yield MESSAGE_SECTIONS[layer], number, struct_name.removesuffix("Message"), struct


def with_messages(sources: Sources, page: str) -> str:
    """Writes the fields of each message. A row keeps its written meaning, and a new row starts with a comment."""
    header = fields(sources, struct_of(sources, "FrameHeader", MESSAGE_HEADERS["CORE"]))
    page = re.sub(r"(?m)^(The header's fields are: ).*", lambda line: line[1] + header + ".", page)
    for title, number, name, struct in messages(sources):
        cell = table_row(fields(sources, struct))
        if row := re.search(rf"(?m)^\| {number} \*?{name}\*? (\|[^|]*\|)", page):
            page = page[:row.start(1)] + cell + page[row.end(1):]
        else:
            end = page.index("|\n\n", page.index(f"\n## {title}\n")) + 2
            page = f"{page[:end]}| {number} {name} {cell} {comment_on(sources, struct)} |\n{page[end:]}"
    return page


def prose(comment: str) -> str:
    """Makes one line of comment lines, and keeps Markdown from reading their punctuation."""
    parts = " ".join(re.sub(r"(?m)^ *//( --)?", "", comment).split()).replace("|", "\\|").split("`")
    parts[::2] = [re.sub(r"[*<\[]", r"\\\g<0>", part) for part in parts[::2]]
    return "`".join(parts)


def operations_page(sources: Sources) -> str:
    path = "region/request/operations.def"
    blocks = ["# Operations", GENERATED.format(path),
              "An operation is one kind of request of the [client protocol](client.md). A description names the fields "
              "of the request that the\noperation reads, and the fields of the response that it fills. "
              "`region/request/operations.h` explains the effects and\nrights, and `region/request/arguments.h` "
              "defines capitalized arguments such as Count. The column *format* gives the\n"
              "[format version](versions.md) that the cluster needs for the operation."]
    for section in re.split(r"(?m)^(?=// -- )", sources.text(path))[1:]:
        introduction, _, rows = section.partition("\n\n")
        title, _, remark = prose(introduction).partition(". ")
        table = ["| number | name | effect | right | format | description |", "| --- " * 6 + "|"]
        for row in OPERATION.finditer(rows):
            form = "".join(re.findall(r"\.form = (\d+)", row[6]))
            table.append(table_row(row[3], f"`{row[2]}`", row[4], row[5], form, prose(row[1])))
        blocks += ["## " + title.removesuffix("."), remark, "\n".join(table)]
    return "\n\n".join(filter(None, blocks)) + "\n"


def versions_page(sources: Sources) -> str:
    path = "region/core/formats/forms.h"
    text = sources.text(path)
    blocks = ["# Format versions", GENERATED.format(path),
              "A cluster uses a feature only when all its nodes have reported that they read the feature's format. The "
              f"newest format is {sources.number('kForms', path)}.\nThe numbers between the formats of two releases "
              "belong to versions in development, and no node writes them any more."]
    for release in text.partition("enum class Feature")[2].partition("\n};")[0].split("  // Version ")[1:]:
        version, _, body = release.partition("\n")
        rows = re.findall(r"(?m)((?:^ *//.*\n)*)^ *(\w+) = (\d+),(.*)", body)
        blocks += [f"## Format {rows[0][2]}, of version {version}", "\n".join(
            ["| feature | remark |", "| --- | --- |",
             *(table_row(f"`{name}`", prose(above + behind)) for above, name, _, behind in rows)])]
    return "\n\n".join(blocks) + "\n"


def with_rules(sources: Sources, page: str) -> str:
    """Lists the numbered headings of each page of rules. The rows keep their order, and a new page comes last."""
    head, separator, table = page.rpartition("| --- | --- |\n")
    titles = {name: title for title, name in re.findall(r"(?m)^\| \[(.*?)\]\((.*?)\)", table)}
    rows = dict.fromkeys(titles, "")
    for path in sorted((sources.root / "docs/internals/replication").glob("*.md")):
        name, text = "replication/" + path.name, path.read_text()
        rules = sorted((int(number), re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-"))
                       for heading, number in re.findall(r"(?m)^## ((\d+)\. .*)", text))
        links = ", ".join(f"[{number}]({name}#{anchor})" for number, anchor in rules)
        rows[name] = f"| [{titles.get(name, text.splitlines()[0][2:])}]({name}) | {links} |\n"
    return head + separator + "".join(rows.values())
