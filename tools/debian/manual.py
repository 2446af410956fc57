#!/usr/bin/env python3
"""Writes man pages and bash completion from what the programs say with --help.

    manual.py PROGRAM_DIR OUT_DIR

PROGRAM_DIR holds atolld and atoll. OUT_DIR gets atolld.8, atoll.1, atolld.bash and atoll.bash."""

import os
import re
import subprocess
import sys
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Iterator

# An option of so many subcommands is explained once.
SHARED_BY = 5
SEE_ALSO = "Pages on clusters, Redis, HTTP and more are in /usr/share/doc/atoll-server/docs."
FILES: dict[str, list[tuple[str, str]]] = {
    "atolld": [("/etc/atoll/topology.toml", "the cluster's topology, the same on every machine"),
               ("/etc/atoll/token.key", "the secret that authenticates session tokens"),
               ("/etc/atoll/atolld.toml", "settings of this machine's nodes, if there are any"),
               ("/var/lib/atoll/NODE", "data and secret key of the node that atoll@NODE.service runs")],
    "atoll": [],
}


@dataclass(frozen=True)
class Entry:
    """An option, argument or subcommand, and its explanation."""
    name: str
    text: str

    def flags(self) -> list[str]:
        return re.findall(r"(?:^|,)(--?[\w-]+)", self.name.split(" ")[0])

    def choices(self) -> list[str]:
        """The values that the option takes, where the help lists them."""
        found = re.search(r":\{([^} ]*)\}", self.name) or re.search(r" ([a-z]+(?:\|[a-z]+)+)", self.name)
        return re.split(r"[,|]", found.group(1)) if found else []


@dataclass
class Help:
    """What a command prints with --help."""
    command: str
    about: str = ""
    usage: str = ""
    sections: dict[str, list[Entry]] = field(default_factory=dict)
    footer: str = ""
    subcommands: list["Help"] = field(default_factory=list)

    def options(self) -> list[Entry]:
        return self.sections.get("Options", [])

    def notes(self) -> str:
        """The paragraph under "Notes:" as one line, or an empty string."""
        return " ".join(f"{entry.name} {entry.text}".strip() for entry in self.sections.get("Notes", []))

    def tree(self) -> Iterator["Help"]:
        yield self
        for subcommand in self.subcommands:
            yield from subcommand.tree()


def with_plain_default(line: str) -> str:
    """CLI11 2.4 prints a default as "UINT [3] ", and 2.1 as "UINT=3". Returns the line in the notation of 2.1."""
    line = re.sub(r"^(  \S+(?: \S+)+?) \[(\S+)\](?=  | $)", r"\1=\2", line)
    return re.sub(r"(?<=\S)  (?=Excludes:|Needs:|REQUIRED|\.\.\.)", " ", line)


def parse(command: str, text: str) -> Help:
    """Entries are indented by two blanks. Their text follows on the line or, deeper, on the next ones."""
    page = Help(command)
    about, _, rest = text.partition("Usage: ")
    page.about = re.sub("^{}: ".format(command), "", " ".join(about.split()), flags=re.I)
    page.usage, _, rest = rest.partition("\n")
    page.usage = re.sub(r"^\S*/", "", page.usage)
    entries: list[Entry] = []
    footer = []
    # Only one blank follows a name that fills its column. A longer name has its text on the next line.
    for line in re.sub(r"(?m)^(  \S.{25}\S) (?=[A-Z][a-z]+ .*\n(?!   ))", r"\1  ", rest).splitlines():
        if re.fullmatch(r"[A-Z][a-z ]+ commands:", line):
            entries = page.sections.setdefault("Subcommands", [])
        elif re.fullmatch(r"[A-Z][a-z]+:", line):
            entries = page.sections.setdefault(line[:-1], [])
        elif re.match(r" {2}\S", line):
            name, _, explained = with_plain_default(line).strip().partition("  ")
            entries.append(Entry(name.removesuffix("="), explained.strip()))
        elif line.startswith("   ") and entries:
            entries[-1] = Entry(entries[-1].name, (entries[-1].text + " " + line.strip()).strip())
        else:
            footer.append(line)
    page.footer = "\n".join(footer).strip()
    if not page.about or not page.options():
        sys.exit("{} --help: found no description or no options, expected both".format(command))
    return page


def read_help(programs: Path, command: str) -> Help:
    """Asks `command`, such as "atoll dev up", and all commands below it."""
    program, *subcommands = command.split()
    done = subprocess.run([str(programs / program), *subcommands, "--help"], capture_output=True, text=True,
                          check=False)
    if done.returncode != 0:
        sys.exit("{} --help failed: {}".format(command, done.stderr.strip()))
    page = parse(command, done.stdout)
    page.subcommands = [read_help(programs, command + " " + entry.name)
                        for entry in page.sections.get("Subcommands", [])]
    return page


def escape(text: str) -> str:
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + text if text.startswith((".", "'")) else text


def item(entry: Entry) -> list[str]:
    name, _, value = entry.name.partition(" ")
    bold = ", ".join("\\fB{}\\fR".format(escape(flag)) for flag in name.split(","))
    return [".TP", bold + (" " + escape(value) if value else ""), escape(entry.text)]


def examples(page: Help) -> list[str]:
    """The command lines of the help's examples, which man must not reflow."""
    return [".nf", *(escape(entry.name) for entry in page.sections.get("Examples", [])), ".fi"]


def without_help(entries: list[Entry]) -> list[Entry]:
    return [entry for entry in entries if entry.name not in ("-h,--help", "--help-all")]


def shared_options(page: Help) -> list[Entry]:
    counts = Counter(entry for command in page.subcommands for entry in without_help(command.options()))
    return [entry for entry, count in counts.items() if count >= SHARED_BY]


def command_section(command: Help, shared: list[Entry]) -> list[str]:
    lines = [".SS " + escape(command.usage), escape(command.about)]
    if command.notes():
        lines += [".PP", escape(command.notes())]
    for title in ("Positionals", "Options"):
        for entry in without_help(command.sections.get(title, [])):
            if entry not in shared:
                lines += item(entry)
    also = [entry.flags()[-1] for entry in command.options() if entry in shared]
    if also:
        lines += [".PP", "Shared options: " + escape(", ".join(also)) + "."]
    return lines + [".PP", "Examples:", ".RS", *examples(command), ".RE"]


def man_page(page: Help, section: int, version: str) -> str:
    name = page.command
    lines = ['.TH {} {} "" "{}" "Atoll"'.format(name.upper(), section, version),
             ".SH NAME", "{} \\- {}".format(name, escape(page.about)),
             ".SH SYNOPSIS", "\\fB{}\\fR {}".format(name, escape(page.usage.partition(" ")[2])),
             ".SH OPTIONS"]
    for entry in page.options():
        lines += item(entry)
    shared = shared_options(page)
    if shared:
        lines += [".SH SHARED OPTIONS", "Several commands take these:"]
        for entry in shared:
            lines += item(entry)
    if page.subcommands:
        lines.append(".SH COMMANDS")
        for command in page.tree():
            if command is not page and (without_help(command.options()) or command.notes() or not command.subcommands):
                lines += command_section(command, shared)
    lines += [".SH EXAMPLES", *examples(page)]
    if page.footer:
        lines += [".SH NOTES", *(escape(line) if line else ".PP" for line in page.footer.splitlines())]
    if FILES[name]:
        lines.append(".SH FILES")
        for path, text in FILES[name]:
            lines += item(Entry(path, text))
    other = "atoll (1)" if name == "atolld" else "atolld (8)"
    lines += [".SH SEE ALSO", ".BR " + other, ".PP", escape(SEE_ALSO)]
    return "\n".join(lines) + "\n"


def completion(page: Help) -> str:
    """A function that finds the subcommand on the line, and offers what its help names."""
    name = page.command
    paths = [command.command for command in page.tree() if command is not page]
    lines = ["# bash completion for {}".format(name),
             "_{}() {{".format(name),
             '  local word choices="" options="" command={} current="${{COMP_WORDS[COMP_CWORD]}}"'.format(name)]
    if paths:
        lines += ['  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do',
                  '    case "$command $word" in',
                  "      " + " | ".join("'{}'".format(path) for path in paths) + ') command="$command $word" ;;',
                  "    esac",
                  "  done"]
    lines.append('  case "$command" in')
    values: dict[str, list[str]] = {}
    for command in page.tree():
        options = [flag for entry in command.options() for flag in entry.flags() if flag.startswith("--")]
        below = [subcommand.command.split()[-1] for subcommand in command.subcommands]
        lines.append("    '{}') choices='{}' options='{}' ;;".format(
            command.command, " ".join(below), " ".join(options)))
        for entry in command.options():
            if entry.choices():
                values.update({flag: entry.choices() for flag in entry.flags()})
    lines += ["  esac", '  [[ $current != -* ]] || choices="$options"']
    if values:
        lines.append('  case "${COMP_WORDS[COMP_CWORD-1]}" in')
        lines += ["    {}) choices='{}' ;;".format(flag, " ".join(found)) for flag, found in values.items()]
        lines.append("  esac")
    lines += ['  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$current")', "}",
              "complete -o default -F _{0} {0}".format(name)]
    return "\n".join(lines) + "\n"


def main() -> None:
    programs, out = Path(sys.argv[1]), Path(sys.argv[2])
    os.makedirs(out, exist_ok=True)
    for name, section in (("atolld", 8), ("atoll", 1)):
        page = read_help(programs, name)
        version = subprocess.run([str(programs / name), "--version"], capture_output=True, text=True, check=True).stdout
        (out / "{}.{}".format(name, section)).write_text(man_page(page, section, version.strip()), encoding="utf-8")
        (out / (name + ".bash")).write_text(completion(page), encoding="utf-8")


if __name__ == "__main__":
    main()
