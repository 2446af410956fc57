#!/usr/bin/env python3
"""The reference pages and the programs' help name every command, option and setting, and the manual names no others.

    reference_test.py SOURCE_DIR PROGRAM_DIR

tests/cluster/http_metrics.py compares docs/reference/metrics.md with the metrics of a running node."""

import importlib
import re
import shlex
import sys
import unittest
from pathlib import Path

PROGRAMS = Path(sys.argv.pop()).resolve()
SOURCE = Path(sys.argv.pop()).resolve()
sys.dont_write_bytecode = True
sys.path.insert(0, str(SOURCE / "tools/debian"))
manual = importlib.import_module("manual")

OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")
CALL = re.compile(r"(?m)(?:^ *|\$ |&& |\| |-- )(?:build/)?(atolld? (?![a-z ]+:)[^|&;#\n]*)")


def calls_in(page):
    """Returns the calls of the two programs in a page's code, without messages such as "atoll get: ..."."""
    parts = page.split("```")
    quotes = [quote for text in parts[::2] for quote in re.findall(r"`([^`]+)`", text)]
    return [call for code in parts[1::2] + quotes for call in CALL.findall(code)]


class Reference(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.helps = {page.command: page for program in ("atoll", "atolld")
                     for page in manual.read_help(PROGRAMS, program).tree()}
        cls.page = (SOURCE / "docs/reference/commands.md").read_text()

    def command_of(self, words):
        """Returns the help of the longest command with which `words` begin."""
        return self.helps[next(name for name in (" ".join(words[:n]) for n in (3, 2, 1)) if name in self.helps)]

    def test_every_command_is_in_the_reference(self):
        named = {self.command_of(quote.split()).command for quote in re.findall(r"`(atolld?(?: [^`]*)?)`", self.page)}
        runnable = {name for name, page in self.helps.items() if not page.usage.endswith(" SUBCOMMAND")}
        self.assertGreater(len(runnable), 40)
        self.assertEqual(runnable - named, set())

    def test_the_help_lists_the_commands_on_the_cluster_first(self):
        names = [page.command for page in self.helps["atoll"].subcommands]
        self.assertEqual(names[0], "atoll status")
        self.assertLess(names.index("atoll backup"), names.index("atoll get"))

    def test_the_reference_has_exactly_the_options_of_the_programs(self):
        options = {option for page in self.helps.values() for entry in page.options()
                   for option in OPTION.findall(entry.name.split()[0])}
        self.assertEqual(options, set(OPTION.findall(self.page)))

    def test_every_help_has_an_example_with_options_that_exist(self):
        for name, page in self.helps.items():
            with self.subTest(name):
                examples = page.sections.get("Examples", [])
                self.assertTrue(examples, "found no example, expected one in tools/atoll/base/examples.cc")
                for example in examples:
                    words = shlex.split(example.name)
                    command = self.command_of(words)
                    self.assertFalse(command.usage.endswith(" SUBCOMMAND"), example.name)
                    flags = {flag for entry in command.options() for flag in entry.flags()}
                    self.assertLessEqual({word for word in words if re.match(r"(?!-inf$)--?[a-z]", word)}, flags)

    def test_the_pages_name_only_commands_and_options_that_exist(self):
        pages = [page for page in SOURCE.glob("docs/*/*.md") if page.parent.name != "internals"]
        calls = [(page.name, call) for page in [SOURCE / "README.md", *pages] for call in calls_in(page.read_text())]
        self.assertGreater(len(calls), 500)
        for page, call in calls:
            with self.subTest(page=page, call=call):
                command = self.command_of(call.split())
                if command.usage.endswith(" SUBCOMMAND"):  # A page may name a whole family of commands.
                    self.assertNotRegex(call.removeprefix(command.command), r"^ [a-z]")
                else:
                    flags = {"--help", *(flag for entry in command.options() for flag in entry.flags())}
                    self.assertLessEqual(set(OPTION.findall(call)), flags)

    def test_every_note_is_in_the_help_of_its_command_and_in_the_man_page(self):
        noted = set(re.findall(r'\{"(atoll [a-z -]+)",', (SOURCE / "tools/atoll/base/notes.cc").read_text()))
        self.assertIn("atoll access", noted)
        self.assertEqual(noted, {name for name, page in self.helps.items() if page.notes()})
        man_page = manual.man_page(self.helps["atoll"], 1, "")
        self.assertEqual([name for name in noted if manual.escape(self.helps[name].notes()) not in man_page], [])

    def test_the_reference_keeps_the_optional_part_of_a_value(self):
        self.assertIn("`--cache [N=]SIZE`", self.page)
        self.assertIn("`--database N[:M]`", self.page)

    def test_every_setting_is_in_the_reference(self):
        allowed = re.findall(r"\b(section|document)\.allow\(\s*\{([^}]*)\}",
                             (SOURCE / "region/io/config/settings.cc").read_text())
        forms = {"document": "\n## [{}]\n", "section": "\n| `{}` |"}
        wanted = [forms[kind].format(name) for kind, names in allowed for name in re.findall(r'"(\w+)"', names)]
        page = (SOURCE / "docs/reference/settings.md").read_text()
        self.assertGreater(len(wanted), 15)
        self.assertEqual([text for text in wanted if text not in page], [])


if __name__ == "__main__":
    unittest.main()
