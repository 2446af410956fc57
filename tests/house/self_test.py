#!/usr/bin/env python3
"""The checks of this folder catch what they are for: each is given a small tree with one fault and one without."""

import os
import subprocess
import tempfile
import unittest
import unittest.mock

import built_test
import canaries_test
import command_names_test
import crossed_test
import folders_test
import format_test
import headers_test
import includes_test
import port_test
import python_test
import scripts_test
import site_test
import sources_test
import text_test
import tidy_test
import tree

HEADER = "#pragma once\n"


class HouseTest(unittest.TestCase):
    def findings(self, check, files):
        with tempfile.TemporaryDirectory() as root:
            for path, text in files.items():
                full = os.path.join(root, path)
                os.makedirs(os.path.dirname(full), exist_ok=True)
                with open(full, "w", encoding="utf-8") as file:
                    file.write(text)
            try:
                return check(root)
            except tree.Skip as reason:
                self.skipTest(str(reason))

    def refused(self, check, files, part):
        findings = self.findings(check, files)
        self.assertEqual(len(findings), 1, findings)
        self.assertIn(part, findings[0])

    def accepted(self, check, files):
        self.assertEqual(self.findings(check, files), [])


class CommandNames(HouseTest):
    def test_names_are_refused_outside_the_table(self):
        table = {"region/resp/rows.cc": '{"get", 2, kRead}, {"del", -2, kWrite}'}
        self.accepted(command_names_test.check, {**table, "region/resp/a.cc": 'equals(words[3], "get")'})
        for code in ('equals(words[0], "get")', 'BytesView(command.name) == "del"', '{"get", "del"}', '"get del"'):
            self.refused(command_names_test.check, {**table, "region/resp/a.cc": code}, "expected a flag")

    def test_wording_is_refused_outside_the_decoders(self):
        for code in ('response.message.find("too many")', "error.message == region::kBusy"):
            self.accepted(command_names_test.check, {"region/request/request_codec.cc": code})
            self.refused(command_names_test.check, {"client/a.cc": code}, "the error's code")


class Port(HouseTest):
    def test_the_pipeline_names_no_transaction(self):
        self.accepted(port_test.check, {"region/resp/connection/way.cc": "Execution execution;"})
        self.refused(port_test.check, {"region/resp/connection/pipeline.h": "Execution execution;"}, "expected a way")

    def test_a_handler_does_not_read_how_it_is_driven(self):
        self.accepted(port_test.check, {"region/resp/commands/a.cc": "c.want_isolation();"})
        self.refused(port_test.check, {"region/resp/commands/a.cc": "if (c.is_step) return;"}, "found is_step")

    def test_the_way_does_not_depend_on_a_family(self):
        self.accepted(port_test.check, {"region/resp/connection/way.cc": "command.has(Command::kJoins);"})
        self.refused(port_test.check, {"region/resp/connection/way.cc": 'command.is_in("set");'}, "found is_in")


class Built(HouseTest):
    def test_tests_that_their_folder_or_the_one_above_names_are_accepted(self):
        self.accepted(built_test.check, {"tests/a/meson.build": "x = ['one_test.cc',\n  'two', 'b/three_test.cc']\n",
                                         "tests/a/one_test.cc": "", "tests/a/two_test.py": "",
                                         "tests/a/b/three_test.cc": ""})

    def test_a_test_that_nobody_names_is_refused(self):
        build = {"tests/a/meson.build": "x = ['another_one_test.cc']\n"}
        self.refused(built_test.check, {**build, "tests/a/one_test.cc": ""}, "tests/a/one_test.cc:1: found a test that")
        self.refused(built_test.check, {**build, "tests/a/b/one_test.py": ""}, "tests/a/b/meson.build does not name")


class Canaries(HouseTest):
    INCLUDE = "#include \"crdt/base/canary.h\"\n"
    USE = "if (canary(\"bug\")) return;\n"
    HUNT = '{"bug", "everything", 1, 20,  // hazard 1\n "a write is lost"},\n'
    LAYER = "crdt_with_canaries = files(\n  'a.cc',\n)\nx = library('x', 'b.cc')\n"
    BUILD = "x = [files('main.cc'), crdt_with_canaries]\n"

    def tree(self, uses=1, hunts=HUNT, layer=LAYER, build=BUILD, path="crdt/a.cc"):
        return {path: self.INCLUDE + self.USE * uses, "tests/canaries/hunts.def": hunts,
                "crdt/meson.build": layer, "tests/canaries/meson.build": build}

    def test_one_use_in_a_file_that_is_built_and_one_hunt_are_accepted(self):
        self.accepted(canaries_test.check, self.tree())

    def test_none_and_two_uses_are_refused(self):
        self.refused(canaries_test.check, self.tree(uses=0), "found 0 uses of the canary bug")
        self.refused(canaries_test.check, self.tree(uses=2), "found 2 uses of the canary bug")

    def test_no_hunt_and_two_hunts_are_refused(self):
        self.refused(canaries_test.check, self.tree(hunts=""), "found 0 hunts for the canary bug")
        self.refused(canaries_test.check, self.tree(hunts=self.HUNT * 2), "found 2 hunts for the canary bug")

    def test_a_file_that_is_not_built_anew_and_one_without_canaries_are_refused(self):
        self.refused(canaries_test.check, self.tree(build=""), "crdt/a.cc:1: found a file with canaries")
        self.refused(canaries_test.check, self.tree(layer=self.LAYER.replace("a.cc", "c.cc"), path="crdt/b.cc") |
                     {"crdt/c.cc": self.INCLUDE}, "crdt/b.cc:1: found a file with canaries")
        self.refused(canaries_test.check, self.tree(layer=self.LAYER.replace("a.cc", "a.cc',\n  'c.cc")),
                     "crdt/meson.build:1: found crdt/c.cc, which does not include")

    def test_a_header_is_refused(self):
        self.refused(canaries_test.check, self.tree(path="crdt/a.h", layer=""), "found canaries in a header")


class Crossed(HouseTest):
    """Of two features, in a table of one row."""

    def tree(self, *rows):
        return {"tests/cluster/CROSSED.md": "".join("| " + row + " |\n" for row in rows),
                "tests/cluster/one.py": "    def test_it(self):\n", "tests/a/b_test.cc": 'TEST_CASE(\n    "a: b, c")\n'}

    def setUp(self):
        super().setUp()
        patch = unittest.mock.patch.object(crossed_test, "FEATURES", ("rings", "C++"))
        patch.start()
        self.addCleanup(patch.stop)

    def test_tests_that_exist_and_reasons_are_accepted(self):
        self.accepted(crossed_test.check, self.tree("rings, C++ | both | `one.py: test_it`, `tests/a/b_test.cc: a: b`"))
        self.accepted(crossed_test.check, self.tree("C++, rings | none: they never meet | "))

    def test_a_missing_pair_a_second_row_and_a_test_that_is_gone_are_refused(self):
        row = "rings, C++ | both | `one.py: test_it`"
        self.refused(crossed_test.check, self.tree(), "found no row for rings, C++")
        self.refused(crossed_test.check, self.tree(row, row), "expected two features that no other row has")
        self.refused(crossed_test.check, self.tree("rings, C++ | both | "), "found no test")
        self.refused(crossed_test.check, self.tree(row.replace("test_it", "test")), "found no test in one.py")


class Folders(HouseTest):
    def tree(self, folders="`wan/core`", first="a.h", other="wan/core/more/b.h"):
        return {folders_test.PAGE: f"| WAN | streams | {folders} | `{first}` |\n", "wan/core/a.h": "", other: ""}

    def test_each_folder_belongs_to_a_part_whose_files_exist(self):
        self.accepted(folders_test.check, self.tree())
        self.refused(folders_test.check, self.tree(other="wan/io/b.h"), "found no part with wan/io/")
        self.refused(folders_test.check, self.tree(folders="`wan/core`, `wan/io`"), "found no wan/io/")
        self.refused(folders_test.check, self.tree(first="c.h"), "found no c.h in `wan/core`")


class Includes(HouseTest):
    def including(self, path, line, *headers):
        return {path: line + "\n", **{header: HEADER for header in headers}}

    def test_down_is_accepted_and_up_refused(self):
        self.accepted(includes_test.check, self.including("crdt/a.cc", '#include "crdt/base/b.h"', "crdt/base/b.h"))
        self.refused(includes_test.check, self.including("crdt/base/a.h", '#include "crdt/b.h"', "crdt/b.h"),
                     'crdt/base/a.h:1: found "crdt/b.h" in crdt/base')
        self.refused(includes_test.check, self.including("storage/a.cc", '#include "region/core/b.h"', "region/core/b.h"),
                     "in storage")

    def test_a_sub_folder_includes_only_those_before_it(self):
        def include(path, header):
            return self.including(path, '#include "{}"'.format(header), header)
        for parent, folders in includes_test.SUB_FOLDERS.items():
            headers = ["{}/{}/a.h".format(parent, folder) for folder in folders[:3][-2:]] + [parent + "/a.h"]
            for below, above in zip(headers, headers[1:]):
                self.accepted(includes_test.check, include(above, below))
                self.refused(includes_test.check, include(below, above), '{}:1: found "{}"'.format(below, above))
            self.refused(includes_test.check, {parent + "/misc/a.h": HEADER}, "without a place in the include order")

    def test_the_cores_never_include_each_other(self):
        self.refused(includes_test.check, self.including("wan/core/a.h", '#include "region/core/b.h"', "region/core/b.h"),
                     "in wan/core")
        self.refused(includes_test.check, self.including("region/core/a.h", '#include "wan/core/b.h"', "wan/core/b.h"),
                     "in region/core")
        self.accepted(includes_test.check, self.including("region/node/a.h", '#include "wan/core/b.h"', "wan/core/b.h"))

    def test_cores_know_the_store_interface_only(self):
        store = "storage/interface/store.h"
        self.accepted(includes_test.check, self.including("region/core/a.h", '#include "{}"'.format(store), store))
        self.refused(includes_test.check, self.including("region/core/a.h", '#include "storage/log.h"', "storage/log.h"),
                     "in region/core")

    def test_the_client_knows_the_request_messages_only(self):
        self.accepted(includes_test.check,
                      self.including("client/a.h", '#include "region/request/request_codec.h"', "region/request/request_codec.h"))
        self.refused(includes_test.check, self.including("client/a.h", '#include "region/core/quorum.h"', "region/core/quorum.h"),
                     "in client")

    def test_nobody_includes_tests(self):
        self.refused(includes_test.check, self.including("tools/a.cc", '#include "tests/b.h"', "tests/b.h"), "in tools")

    def test_libraries_stay_in_their_rooms(self):
        for path, line in [("crdt/a.h", "#include <msgpack.hpp>"), ("storage/log.cc", "#include <lmdb.h>"),
                           ("topology/parse.cc", "#include <toml++/toml.h>"), ("region/core/a.cc", "#include <zmq.h>"),
                           ("storage/a.cc", "#include <spdlog/spdlog.h>"), ("crdt/a.cc", "#include <catch2/catch.hpp>"),
                           ("crdt/base/a.h", "#include <xxhash.h>")]:
            self.refused(includes_test.check, {path: line + "\n"}, "found <")
        for path, line in [("tests/a.cc", "#include <msgpack.hpp>"), ("storage/tables/lmdb_table.cc", "#include <lmdb.h>"),
                           ("topology/document.cc", "#include <toml++/toml.h>"), ("region/io/a.cc", "#include <zmq.h>"),
                           ("crdt/base/a.h", "#include <vector>")]:
            self.accepted(includes_test.check, {path: line + "\n"})

    def test_protocol_logic_is_pure(self):
        for line in ("#include <thread>", "#include <chrono>", "#include <random>", "#include <sys/stat.h>"):
            self.refused(includes_test.check, {"wan/core/a.cc": line + "\n"}, "without threads, files, clocks or dice")
            self.accepted(includes_test.check, {"wan/io/a.cc": line + "\n"})

    def test_paths_are_full_and_rooms_known(self):
        self.refused(includes_test.check, {"crdt/a.cc": '#include "b.h"\n', "crdt/b.h": HEADER}, "from the root")
        self.refused(includes_test.check, {"misc/a.cc": "\n"}, "outside the layers")


class Site(HouseTest):
    def test_broken_links_and_unlisted_pages_are_refused(self):
        root = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
        files = {path: "\n".join(tree.read_lines(root, path))
                 for path in tree.files(root, tree.TEXT) if path.startswith("tools/manual/")}
        files.update({"README.md": "# a\n[b](b.md) [c](#c)\n", "docs/README.md": "", "docs/d.md": "",
                      "docs/internals/README.md": ""})
        finding, = self.findings(site_test.check, files)
        for part in ("expected a file", "expected a heading", "expected one to every page"):
            self.assertIn(part, finding)


class Text(HouseTest):
    def test_clean_text(self):
        self.accepted(text_test.check, {"crdt/a.h": HEADER, "docs/a.md": "[b](b.md#x) [c](https://d.org)\n", "docs/b.md": "# x\n"})

    def test_each_fault(self):
        for text, part in [("a\tb\n", "a tab"), ("a \n", "blanks at the end"), ("a\r\n", "blanks at the end"),
                           ("// TO" + "DO: later\n", "the work done"), ("// FIX" + "ME\n", "the work done"),
                           ('"/ho' + 'me/me/x"\n', "a relative one"), ("a", "exactly one line feed"),
                           ("a\n\n", "exactly one line feed")]:
            self.refused(text_test.check, {"crdt/a.cc": text}, part)

    def test_names_and_first_lines(self):
        self.refused(text_test.check, {"crdt/BigName.cc": "a\n"}, "snake_case")
        self.refused(text_test.check, {"crdt/a.h": "a\n"}, "#pragma once")

    def test_links(self):
        self.refused(text_test.check, {"docs/a.md": "[b](b.md)\n"}, "a file that is there")
        self.refused(text_test.check, {"docs/a.md": "# a\n[b](#b)\n"}, "expected a heading")
        self.accepted(text_test.check, {"docs/a.md": '<a id="b"></a>\n[b](#b)\n'})
        page = {"docs/b.md": "# The `atoll` command, [twice](b.md)\n## x\n## x\n```\n# no heading\n```\n"}
        for heading in ("the-atoll-command-twice", "x", "x-1"):
            self.accepted(text_test.check, {**page, "docs/a.md": "[b](b.md#{})\n".format(heading)})
        for heading in ("twice", "x-2", "no-heading"):
            self.refused(text_test.check, {**page, "docs/a.md": "[b](b.md#{})\n".format(heading)}, "expected a heading")

    def test_only_the_contents_lead_users_to_the_internals(self):
        internals = {"docs/internals/README.md": "[a](a.md)\n", "docs/internals/a.md": "[b](../b.md)\n",
                     "docs/b.md": "# b\n"}
        self.accepted(text_test.check, {**internals, "docs/README.md": "[a](internals/README.md)\n",
                                        "CONTRIBUTING.md": "[a](docs" + "/internals/a.md)\n"})
        for page, target in [("docs/README.md", "internals/a.md"), ("docs/b.md", "internals/README.md"),
                             ("docs/c/d.md", "../internals"), ("README.md", "docs/internals/a.md")]:
            self.refused(text_test.check, {**internals, page: "[a]({})\n".format(target)}, "none into the internals")

    def test_pages_that_code_names(self):
        name = "docs" + "/b.md"  # in two parts, so that this file passes
        comment = "// As {0} says ({0}#b).\n".format(name)
        self.accepted(text_test.check, {"crdt/a.cc": comment, name: "# b\n"})
        self.refused(text_test.check, {"crdt/a.cc": comment, name: "# c\n"}, "expected a heading of " + name)
        self.refused(text_test.check, {"crdt/a.cc": "// See {}.\n".format(name)}, "expected a file that is there")

    def test_build_folders_are_nobodys(self):
        self.accepted(text_test.check, {"build-x/a.cc": "a\tb", ".atoll-dev/a.cc": "a\tb"})


class Format(HouseTest):
    STYLE = "BasedOnStyle: Google\n"

    def test_layout(self):
        self.accepted(format_test.check, {".clang-format": self.STYLE, "crdt/a.cc": "int a = 1;\n"})
        self.refused(format_test.check, {".clang-format": self.STYLE, "crdt/a.cc": "int  a=1;\n"}, "crdt/a.cc:1:")


class Headers(HouseTest):
    def test_a_header_that_needs_another(self):
        self.accepted(headers_test.check, {"crdt/a.h": HEADER + "#include <string>\nstd::string a();\n"})
        self.refused(headers_test.check, {"crdt/a.h": HEADER + "std::string a();\n"}, "does not compile alone")

    def test_a_header_that_the_build_has_shown_to_need_none(self):
        wrong = {"crdt/a.h": HEADER + "std::string a();\n", "crdt/meson.build": "x = ['a.cc']\n"}
        self.accepted(headers_test.check, {**wrong, "crdt/a.cc": "// A.\n#include \"crdt/a.h\"\n"})
        for source in ("#include <string>\n#include \"crdt/a.h\"\n", ""):
            self.refused(headers_test.check, {**wrong, "crdt/a.cc": source}, "does not compile alone")
        self.refused(headers_test.check, {**wrong, "crdt/meson.build": "", "crdt/a.cc": "#include \"crdt/a.h\"\n"},
                     "does not compile alone")


class Sources(HouseTest):
    def test_a_source_that_needs_the_include_of_its_neighbour(self):
        neighbour = {"crdt/a.cc": "#include <span>\nstd::span<int> a();\n"}
        self.accepted(sources_test.check, neighbour)
        self.refused(sources_test.check, {**neighbour, "crdt/b.cc": "std::span<int> b();\n"}, "crdt/b.cc:1: found")


class Scripts(HouseTest):
    def test_a_script_with_a_fault(self):
        self.accepted(scripts_test.check, {"tools/a.sh": "#!/bin/bash\necho \"$1\"\n"})
        self.refused(scripts_test.check, {"tools/a.sh": "#!/bin/bash\necho $1\n"}, "SC2086")
        self.refused(scripts_test.check, {"tools/b": "#!/bin/sh\n"}, "tools/b:1: found no executable")
        self.refused(scripts_test.check, {"tools/a.py": "def\n"}, "tools/a.py:1:")


def git(root, *arguments):
    return subprocess.run(["git", "-C", root, "-c", "user.name=a", "-c", "user.email=a@b", *arguments],
                          capture_output=True, text=True, check=True).stdout.strip()


class NewFiles(HouseTest):
    """Checks that read only what is newer than the release: here the first commit of a small repository."""

    def findings_of(self, check, old, new, renamed=()):
        """What `check` says where the files `old` are released, then some renamed and the files `new` added."""
        def release_and_check(root):
            git(root, "init")
            git(root, "add", "--", *old)
            git(root, "commit", "-m", "release")
            for path, to in renamed:
                git(root, "mv", path, to)
            with unittest.mock.patch.object(tree, "RELEASED", git(root, "rev-parse", "HEAD")):
                return check(root)
        return self.findings(release_and_check, {**old, **new})

    def test_new_are_files_added_since_the_release_and_not_renamed_ones(self):
        found = self.findings_of(lambda root: tree.new_files(root, (".py",)), {"a.py": "a\n" * 9, "b.py": "b\n" * 9},
                                 {"d.py": "", "d.cc": "", "build/e.py": ""}, [("b.py", "c.py")])
        self.assertEqual(found, ["d.py"])

    @unittest.mock.patch.object(tree, "LAST_COMMITS", 1)
    def test_a_moved_file_is_not_touched_and_stays_old_when_it_is_rewritten(self):
        def move_and_rewrite(root):
            def commit(text):
                with open(os.path.join(root, "c/a.h"), "w", encoding="utf-8") as file:
                    file.write(text)
                git(root, "commit", "-am", "change")
                return tree.touched_files(root, (".h",)), tree.new_files(root, (".h",))
            os.mkdir(os.path.join(root, "c"))
            git(root, "mv", "a.h", "c/a.h")
            return [commit('#include "x/y/b.h"\n' + "a\n" * 99), commit("b\n" * 99)]
        self.assertEqual(self.findings_of(move_and_rewrite, {"a.h": '#include "x/b.h"\n' + "a\n" * 99}, {}),
                         [([], []), (["c/a.h"], [])])

    @unittest.mock.patch.object(tree, "LAST_COMMITS", 2)
    def test_touched_are_files_that_differ_from_the_upstream_branch_or_from_some_commits_ago(self):
        def touched(root):
            def commit(path):
                git(root, "add", path)
                git(root, "commit", "-m", path)
                return tree.touched_files(root, (".py",))
            found = [commit(path) for path in ("a.py", "b.py", "c.py")]
            git(root, "branch", "upstream")
            git(root, "branch", "--set-upstream-to=upstream")
            return [*found, tree.touched_files(root, (".py",)), commit("d.py")]
        new = ["a.py", "b.py", "c.py", "d.py"]
        self.assertEqual(self.findings_of(touched, {"old.py": ""}, dict.fromkeys(new, "")),
                         [new, new, new[1:], new[1:], new[3:]])

    def test_without_the_history_nothing_passes(self):
        with tempfile.TemporaryDirectory() as root:
            for prepare in (["true"], ["git", "init", root]):
                subprocess.run(prepare, capture_output=True, check=True)
                with self.assertRaisesRegex(tree.Skip, "expected a full clone"):
                    python_test.check(root)

    def test_headers(self):
        wrong = {"crdt/a.h": HEADER + "std::string a();\n"}
        self.assertEqual(self.findings_of(headers_test.check, wrong, {"new": ""}), [])
        for old, new in (({"old": ""}, wrong), (wrong, {"crdt/a.cc": ""})):
            self.assertEqual(len(self.findings_of(headers_test.check, old, new)), 1)

    def test_a_large_change_has_only_its_latest_files_compiled(self):
        def edit_and_choose(root):
            for name in ("b", "c", "a"):
                with open(os.path.join(root, name + ".cc"), "w", encoding="utf-8") as file:
                    file.write("int {};\n".format(name))
                git(root, "add", ".")
                git(root, "commit", "-m", name)
            with unittest.mock.patch.object(headers_test, "FILES_MAX", 2):
                return headers_test.files_to_read(root, ".cc")
        self.assertEqual(self.findings_of(edit_and_choose, {"old": ""}, {}), ["a.cc", "c.cc"])

    def test_python(self):
        def refused(path, text, part):
            self.assertEqual(self.findings_of(python_test.check, {path: text}, {"new": ""}), [])
            findings = self.findings_of(python_test.check, {"old": ""}, {path: text})
            self.assertEqual(len(findings), 1, findings)
            self.assertRegex(findings[0], path + ".*" + part)
        refused("tests/a.py", "import os\n", "imported but unused")
        refused("tests/a.py", "a = '{}'\n".format("a" * 115), "line too long")
        refused("tools/a.py", "def a(b):\n    return b\n", "missing a type annotation")
        untyped = {"tests/a.py": "def a(b):\n    return b\n"}
        self.assertEqual(self.findings_of(python_test.check, {"old": ""}, untyped), [])

    def test_tidy(self):
        good, wrong = "static int* p = nullptr;\n", "static int* p = 0;\n"
        old = {".clang-tidy": "Checks: '-*,modernize-use-nullptr'\nWarningsAsErrors: '*'\n", "crdt/old.h": HEADER + wrong}
        including = '#include "crdt/old.h"\n'
        # Two files that each have a p of their own compile alone, but not together.
        for new in ({"crdt/a.cc": good, "crdt/b.cc": good}, {"crdt/a.cc": including}):
            self.assertEqual(self.findings_of(tidy_test.check, old, new), [])
        for new, part in [({"crdt/a.cc": good, "crdt/b.cc": wrong}, r"crdt/b.cc:1: use nullptr \[modernize-use-nullptr\]"),
                          ({"tests/a.h": HEADER + wrong, "tests/b.cc": ""}, "tests/a.h:2: use nullptr"),
                          ({"crdt/a.cc": '#include "crdt/none.h"\n'}, "crdt/a.cc:1: 'crdt/none.h' file not found")]:
            findings = self.findings_of(tidy_test.check, old, new)
            self.assertEqual(len(findings), 1, findings)
            self.assertRegex(findings[0], part)


if __name__ == "__main__":
    unittest.main(verbosity=2)
