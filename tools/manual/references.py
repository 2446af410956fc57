#!/usr/bin/python3
"""Updates the generated parts of the manual from their sources: the programs' help, the C++ sources,
docs/openapi.json and tools/alerts.yml. Only the help needs built programs.

The pages of commands, operations and format versions are generated as a whole. Metrics, HTTP paths and alerts are
entries within written pages. Such an entry keeps its place, and keeps the note that follows its <br>. A new entry is
put behind the most similar name. atomicity.py, formats.py, settings.py and quantities.py describe the other generated
parts."""

import argparse
import json
import os
import re
import sys
from pathlib import Path
from typing import Any

import yaml  # type: ignore

import formats
from atomicity import with_atomicity
from commands_page import commands_page
from quantities import with_quantities
from settings import with_settings
from sources import Sources, Unreadable

ROOT = Path(__file__).resolve().parents[2]
NOTE = "\0"  # Marks the place of the note in a generated entry.
METRIC_SOURCES = ["region/http/metrics.cc", "tools/atoll/transfer/backup/metrics_file.cc"]
LITERAL = r'"(?:[^"\\]|\\.)*"'

# Each pattern matches a whole entry of a page, and captures its name.
METRIC = r"^\| `((?:atoll|process)_\w+)` \|.*\n"
ENDPOINT = r"^\| `([A-Z]+ /[^`]*)` \|.*\n"
ALERT = r"^\n## (Atoll\w+)\n\n.*\n\n.*\n"


def metrics() -> dict[str, str]:
    """Finds each name that a description follows. tests/cluster/http_metrics.py compares the result with a node."""
    source = "".join((ROOT / path).read_text() for path in METRIC_SOURCES)
    entries = {}
    for histogram, name, texts in re.findall(rf'(Histogram,\s*)?"((?:atoll|process)_\w+)",((?:\s*{LITERAL})+)', source):
        kind = "histogram" if histogram else "counter" if name.endswith("_total") else "gauge"
        text = "".join(map(json.loads, re.findall(LITERAL, texts)))
        entries[name] = f"| `{name}` | {kind} | {text}{NOTE} |\n"
    return entries


def success(responses: dict[str, Any]) -> str:
    """Names the successful statuses, with the fields of a response that is always JSON."""
    found = []
    for status, response in responses.items():
        content = response.get("content", {})
        fields = content["application/json"]["schema"].get("properties") if [*content] == ["application/json"] else None
        if status.startswith("2"):
            found.append(status + (" `{" + ", ".join(map(json.dumps, fields)) + "}`" if fields else ""))
    return " or ".join(found) + (", or 404" if "404" in responses else "")


def endpoints() -> dict[str, str]:
    entries = {}
    for path, operations in json.loads((ROOT / "docs/openapi.json").read_text())["paths"].items():
        for method, operation in operations.items():
            if method != "parameters":
                name = f"{method.upper()} {path}"
                entries[name] = f"| `{name}` | {operation['summary']}{NOTE} | {success(operation['responses'])} |\n"
    return entries


def alerts() -> dict[str, str]:
    """Omits each summary, which is unreadable without the values of its labels. The page's note takes its place."""
    entries = {}
    for group in yaml.safe_load((ROOT / "tools/alerts.yml").read_text())["groups"]:
        for rule in group["rules"]:
            text = re.sub(r" See docs/\S+$", "", rule["annotations"]["action"])
            text = re.sub(r"\{\{ \$(?:labels\.)?(\w+).*?\}\}", r"`\1`", text)
            condition = f"`{rule['expr']}`" + (f" for {rule['for']}" if "for" in rule else "")
            severity = rule["labels"]["severity"].capitalize()
            entries[rule["alert"]] = f"\n## {rule['alert']}\n\n{severity}: {condition}.{NOTE}\n\n{text}\n"
    return entries


def redis_commands() -> tuple[dict[str, str], list[tuple[str, str]]]:
    """Returns the summary of each offered command, and the names and the reason of each row of refused commands."""
    paths = [*ROOT.glob("region/resp/**/commands_*.cc"), *ROOT.glob("region/resp/**/sentinel*.cc")]
    source = "".join(path.read_text() for path in sorted(paths))
    rows = re.findall(rf'\{{"([a-z_]+)",\s*-?\d+,\s*k[^{{}}]*?((?="[A-Z][^"]* )(?:{LITERAL}\s*)+),', source)
    offered = {name.upper(): "".join(map(json.loads, re.findall(LITERAL, texts))) for name, texts in rows}
    refusals = (ROOT / "region/resp/commands/not_offered.cc").read_text().split("kProbes")[0]
    refused = re.findall(r'\{"([a-z_ -]+) ",\s*"(.*?)"', refusals)
    return offered, [(names.upper(), why) for names, why in refused if names.upper().split()[0] not in offered]


def with_redis_commands(page: str) -> str:
    """Offered commands keep their rows and written notes, and a new command gets a row with its summary."""
    offered, refused = redis_commands()
    table = re.findall(r"^\| Commands \| Support .*\n.*\n((?:\|.*\n)+)", page, re.M)[0]
    rows, marked_up = [], {}
    for names, support, note in re.findall(r"^\| `(.*?)` \| (.*?) \| (.*) \|$", table, re.M):
        if support == "not offered":
            marked_up[re.sub(r"\]\(.*?\)|[`\[]", "", note)] = note
        elif kept := [name for name in names.split() if offered.pop(name, None)]:
            rows.append((" ".join(kept), support, note))
    rows += [(name, "with differences", summary) for name, summary in offered.items()]
    rows += [(names, "not offered", marked_up.get(why, why)) for names, why in refused]
    return page.replace(table, "".join("| `{}` | {} | {} |\n".format(*row) for row in rows))


def with_entries(page: str, pattern: str, entries: dict[str, str]) -> str:
    """Returns the page with exactly these entries."""
    present = re.findall(pattern, page, re.M)
    added = dict.fromkeys(present, "")
    for name in sorted(entries.keys() - added.keys()):
        similar = max(present, key=lambda other: len(os.path.commonprefix([other.split()[-1], name.split()[-1]])))
        added[similar] += entries[name].replace(NOTE, "")

    def update(entry: re.Match[str]) -> str:
        note = re.search(r"<br>.*?(?= \||\n)", entry[0])
        return entries.get(entry[1], "").replace(NOTE, note[0] if note else "") + added[entry[1]]

    return re.sub(pattern, update, page, flags=re.M)


def with_version(sources: Sources, page: str) -> str:
    """Takes the major and the minor number of the project's version from meson.build."""
    version = re.findall(r"(?m)^  version: '(\d+\.\d+)", sources.text("meson.build"))[0]
    return re.sub(r"(?<=The current version is )\d+\.\d+", version, page)


def pages_from(sources: Sources) -> dict[str, str]:
    """Returns the current text of each page that needs no built program."""
    pages = {str(path.relative_to(sources.root)): path.read_text() for path in sources.root.glob("docs/**/*.md")}
    for path, pattern, entries in [("docs/reference/metrics.md", METRIC, metrics()),
                                   ("docs/reference/http.md", ENDPOINT, endpoints()),
                                   ("docs/operations/alerts.md", ALERT, alerts())]:
        pages[path] = with_entries(pages[path], pattern, entries)
    pages["docs/reference/redis.md"] = with_redis_commands(pages["docs/reference/redis.md"])
    for path, parser in [("docs/reference/settings.md", "region/io/config/settings.cc"),
                         ("docs/reference/topology.md", "topology/parse.cc")]:
        pages[path] = with_settings(sources, pages[path], parser)
    for path, update in [("docs/concepts/groups.md", with_atomicity),
                         ("docs/operations/install.md", with_version),
                         ("docs/internals/formats/peer.md", formats.with_messages),
                         ("docs/internals/replication.md", formats.with_rules)]:
        pages[path] = update(sources, pages[path])
    pages["docs/internals/formats/operations.md"] = formats.operations_page(sources)
    pages["docs/internals/formats/versions.md"] = formats.versions_page(sources)
    return {path: with_quantities(sources, text) for path, text in pages.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, nargs="?",
                        help="the folder with atoll and atolld, such as build; without it, commands.md is left alone")
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a page is out of date")
    arguments = parser.parse_args()
    if arguments.programs and not all((arguments.programs / name).is_file() for name in ("atoll", "atolld")):
        parser.error(f"expected atoll and atolld in {arguments.programs}; build them first")
    try:
        pages = pages_from(Sources(ROOT))
    except Unreadable as error:
        sys.exit(f"cannot update the manual: {error}")
    if arguments.programs:
        pages["docs/reference/commands.md"] = commands_page(arguments.programs.resolve())
    outdated = sorted(path for path, text in pages.items() if (ROOT / path).read_text() != text)
    for path in outdated:
        if arguments.check:
            command = f"tools/manual/references.py {arguments.programs or ''}".strip()
            print(f"{path}: the page differs from its source; run {command}")
        else:
            (ROOT / path).write_text(pages[path])
            print(f"updated {path}")
    return 1 if outdated and arguments.check else 0


if __name__ == "__main__":
    sys.exit(main())
