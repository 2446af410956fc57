"""Makes docs/reference/commands.md from the programs' help, which it reads as the man pages do."""

import re
import sys
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "debian"))
from manual import Entry, Help, read_help  # noqa: E402

INTRODUCTION = """# Commands and options

<!-- tools/manual/references.py generates this page from the programs' help. -->

[The command line](cli.md) explains contexts. A command's `--help` also shows an example, the ranges of numbers,
and which options the command takes together."""
DAEMON_STATUSES = " `atolld` has [other exit codes](../operations/install.md#exit-codes)."
# An option of so many commands is listed once, above those commands.
COMMON_TO = 14
KEY_COMMANDS = "Commands on keys"


def prose(text: str) -> str:
    """Puts options into code font, and escapes what Markdown would take for emphasis."""
    parts = re.sub(r" \[Exactly .*\]", "", text).split("`")
    parts[::2] = [re.sub(r"(?<!\S)--[a-z][a-z-]*", r"`\g<0>`", re.sub(r"[*<\\]", r"\\\g<0>", part))
                  for part in parts[::2]]
    return "`".join(parts).removesuffix(".") + "."


def item(entry: Entry) -> str:
    """Describes an option or an argument, without the notation of the library that parses the command line."""
    name, _, value = re.split(r" (?:Excludes:|Needs:|REQUIRED|\.\.\.)", entry.name)[0].partition(" ")
    # Within brackets, as in [N=]SIZE and N[:M], "=" and ":" belong to the value's name.
    value, default = [*re.split(r"=(?!\])", value, maxsplit=1), ""][:2]
    value = "|".join(entry.choices()) or re.sub(r"^(U?INT|FLOAT)$", "N", re.split(r"(?<!\[):", value)[0])
    usage = " ".join([", ".join(entry.flags()), value]).strip() if entry.flags() else name
    required = " (required)" if entry.flags() and "REQUIRED" in entry.name else ""
    return f"- `{usage}`: " + prose(entry.text + required + (f" (default: `{default}`)" if default else ""))


def notes(command: Help) -> str:
    return prose(command.notes()) if command.notes() else ""


def describe(command: Help, common: list[str], explained: dict[str, str]) -> list[str]:
    """`explained` has the command under which each item stands. Later commands only refer to that command."""
    items = []
    references: dict[str, list[str]] = {}
    # An argument whose description only repeats its name, as in "The key", needs no item.
    arguments = [entry for entry in command.sections.get("Positionals", []) if len(entry.text.split()) > 2]
    for entry in arguments + command.options():
        if item(entry) in common:
            continue
        first = explained.setdefault(item(entry), command.command)
        if first == command.command:
            items.append(item(entry))
        elif entry.flags():
            references.setdefault(first, []).append(f"`{entry.flags()[-1]}`")
    items += [f"- {', '.join(flags)}: as for `{first}`." for first, flags in references.items()]
    usage = re.sub(r" \[(OPTIONS|SUBCOMMAND)\]|\(\dx\)", "", command.usage)
    return [f"**`{usage}`**: {prose(command.about)}", notes(command), "\n".join(items)]


def commands_page(programs: Path) -> str:
    atoll = read_help(programs, "atoll")
    families = [*atoll.subcommands, read_help(programs, "atolld")]
    sections: dict[str, list[Help]] = {}
    for family in families:
        title = KEY_COMMANDS if any("--session" in entry.flags() for entry in family.options()) else family.command
        sections.setdefault(title, []).extend(page for page in family.tree() if not page.usage.endswith(" SUBCOMMAND"))
    uses = Counter(item(entry) for pages in sections.values() for page in pages for entry in page.options())
    general = [text for text, count in uses.items() if count > sum(map(len, sections.values())) / 2]
    statuses = re.findall(r"Exit status: .*?\.", " ".join(atoll.footer.split()))[0]
    blocks = [INTRODUCTION, statuses + DAEMON_STATUSES, "## Options of most commands", "\n".join(general)]
    explained: dict[str, str] = {}
    for title, pages in sections.items():
        blocks.append("## " + title)
        blocks += [notes(family) for family in families if family.command == title and family not in pages]
        counts = Counter(item(entry) for page in pages for entry in page.options())
        shared = [text for text, count in counts.items()
                  if text not in general and (count >= COMMON_TO or count == len(pages) > 2)]
        if shared:
            blocks += ["These commands share the following options, where they apply:", "\n".join(shared)]
        for page in pages:
            blocks += describe(page, general + shared, explained)
    return "\n\n".join(filter(None, blocks)) + "\n"
