"""The setup that the long tests of the packages and archives share."""

import os
import shutil
import sys
import tempfile
import unittest
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
SKIPPED = 77  # Meson reports this exit status as a skipped test.


class FolderTest(unittest.TestCase):
    """The tests of one class share a temporary folder."""

    folder: Path

    @classmethod
    def setUpClass(cls) -> None:
        # Debian 13 keeps /tmp in memory, which is too small for whole systems and their builds.
        made = tempfile.TemporaryDirectory(prefix=f"atoll-{cls.__name__.lower()}-",
                                           dir=os.environ.get("TMPDIR") or "/var/tmp")
        cls.folder = Path(cls.enterClassContext(made))


def require(is_present: object, need: str) -> None:
    """Skips all tests of this program unless the need is met."""
    if not is_present:
        print("skipped: this test needs " + need)
        sys.exit(SKIPPED)


def require_root_and(*programs: str) -> None:
    require(os.geteuid() == 0, "root")
    for name in programs:
        require(shutil.which(name), name)
