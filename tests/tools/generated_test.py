#!/usr/bin/python3
"""Each generated part of the manual follows a change of its source.

The test "tools generated references" fails if a page differs from what these generators write."""

import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tools/manual"))
from references import pages_from  # noqa: E402
from sources import Sources, Unreadable  # noqa: E402

# Each row has a source file, a text in it, its replacement, the page that must change, and the page's new text.
CHANGES = [
    ("region/core/formats/message.h", "io(partition, promised);", "io(promised); io.behind(true, partition);",
     "internals/formats/peer.md", "| 3 Fenced | `promised` epoch; `partition` | a hint"),
    ("topology/peer_messages.def", "(32, open, Open,", "(99, open, Open,",
     "internals/formats/peer.md", "| 99 Open | `partition`; `reads_changes` bool | Asks which updates"),
    ("region/node/races/grant_log.h", "io(dot, seen, subjects);", "io(seen, dot);",
     "internals/formats/peer.md", "| 107 Grants | `partition`, `notices` list of [`seen` dots, `dot`] |"),
    ("region/resp/commands/commands_string.cc", "-3, kWrite | kOneStep | kEachKey,", "-3, kWrite | kOneStep,",
     "concepts/groups.md", " MOVE MSET MSETEX "),
    ("region/request/operations.def", "(get, 2, read, read,", "(get, 2, read, all_read,",
     "internals/formats/operations.md", "| 2 | `get` | read | all_read |"),
    ("region/core/formats/forms.h", "  floors = 7,", "  // A remark.\n  ceilings = 7,",
     "internals/formats/versions.md", "| `ceilings` | A remark. |"),
    ("region/io/config/settings.cc", '"idle_s", {1, 86\'400}', '"idle_s", {2, 2 * 86\'400}',
     "reference/settings.md", "from 2 to 172,800, after which"),
    ("region/io/config/settings.cc", 'allow({"steps_max"});',
     'allow({"steps_max", "more"}); section.number("more", {1, 9}).value_or(4);',
     "reference/settings.md", "| `more` | A number from 1 to 9. | 4 |"),
    ("topology/parse.cc", 'flag("strict_disks").value_or(false)', 'flag("strict_disks").value_or(true)',
     "reference/topology.md", "at least one is needed. | `true` |"),
    ("topology/topology.h", "memtable_bytes = uint64_t{32} << 20", "memtable_bytes = uint64_t{2} << 30",
     "reference/topology.md", "#memory). | 2 GiB |"),
    ("crdt/base/key.h", "kShortKeyBytesMax = 480", "kShortKeyBytesMax = 2U << 10",
     "reference/limits.md", "long above 2 KiB<!--"),
    ("meson.build", "\n  version: '", "\n  version: '12.34.",
     "operations/install.md", "The current version is 12.34. "),
]


class Changed(Sources):
    def __init__(self, changes):
        super().__init__(ROOT)
        self.changes = changes

    def text(self, path):
        text = super().text(path)
        for source, old, new, *_ in self.changes:
            text = text.replace(old, new) if source == path else text
        return text


class Generated(unittest.TestCase):
    def test_a_changed_source_changes_its_page(self):
        pages = pages_from(Changed(CHANGES))
        for source, old, _, page, expected in CHANGES:
            with self.subTest(old):
                self.assertIn(old, (ROOT / source).read_text())
                self.assertNotIn(expected, (ROOT / "docs" / page).read_text())
                self.assertTrue(expected in pages["docs/" + page], expected)

    def test_a_renamed_constant_is_reported(self):
        with self.assertRaisesRegex(Unreadable, "no definition of kJournalRecordsMax"):
            pages_from(Changed([("crdt/encoding/sizes.h", "kJournalRecordsMax", "kRecordsMax")]))

    def test_a_changed_rule_of_atomicity_is_reported(self):
        with self.assertRaisesRegex(Unreadable, "update atomicity.py"):
            pages_from(Changed([("region/resp/connection/way.cc", " && !command.has(Command::kPops)", "")]))


if __name__ == "__main__":
    unittest.main(verbosity=2)
