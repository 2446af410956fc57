#!/usr/bin/env python3
"""The parts of the Debian packages fit together: scripts parse, systemd accepts the unit, manuals come from --help."""

import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

PROGRAMS = Path(sys.argv.pop()).resolve()
DEBIAN = Path(sys.argv.pop()).resolve() / "tools/debian"


class Parts(unittest.TestCase):
    def run_quietly(self, *command: str) -> str:
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""), command)
        return done.stdout

    def test_maintainer_scripts_parse(self) -> None:
        for name in ("config", "postinst", "prerm", "postrm"):
            self.run_quietly("sh", "-n", str(DEBIAN / name))
            if name != "config":  # debhelper has nothing to add there
                self.assertIn("\n#DEBHELPER#\n", (DEBIAN / name).read_text(), name)

    def test_pack_fills_in_every_placeholder(self) -> None:
        wanted = set(re.findall(r"@[A-Z]+@", (DEBIAN / "control.in").read_text()))
        self.assertEqual(wanted, set(re.findall(r"s/(@[A-Z]+@)/", (DEBIAN / "pack").read_text())))

    def test_systemd_accepts_the_units(self) -> None:
        if shutil.which("systemd-analyze") is None:
            self.skipTest("found no systemd-analyze")
        with tempfile.TemporaryDirectory() as folder:
            # The programs that the units start are installed with them.
            self.run_quietly(str(DEBIAN / "units"), folder)
            self.run_quietly("systemd-analyze", "verify", "--man=no", *map(str, Path(folder).iterdir()))

    def test_the_units_of_a_stretched_cluster_share_only_the_programs_and_the_user(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            self.run_quietly(str(DEBIAN / "units"), folder)
            text = "".join(path.read_text() for path in Path(folder).glob("atoll-stretched*"))
        self.assertIn("--topology /etc/atoll-stretched/topology.toml", text)
        text = re.sub(r"(?m)^(#|User|Group|Documentation|InaccessiblePaths).*|/usr/bin/atoll", "", text)
        self.assertNotRegex(text, r"\batoll\b(?!-stretched)")

    def test_needrestart_leaves_nodes_alone(self) -> None:
        asked = "our %nrconf; do $ARGV[0]; print grep { 'atoll@eu-1.service' =~ /$_/ } keys %{$nrconf{override_rc}}"
        self.assertNotEqual(self.run_quietly("perl", "-e", asked, str(DEBIAN / "needrestart.conf")), "")

    def test_manuals_name_every_command(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            self.run_quietly(str(DEBIAN / "manual.py"), str(PROGRAMS), folder)
            self.assertIn("\\fB\\-\\-topology\\fR", (Path(folder) / "atolld.8").read_text())
            page = (Path(folder) / "atoll.1").read_text()
            self.assertIn("\n.SS atoll dev up ", page)
            self.assertNotIn("\0", page)
            ask = 'source "$0"; COMP_WORDS=("${@:2}"); COMP_CWORD=$(($# - 2)); "$1"; echo "${COMPREPLY[*]}"'

            def completed(*words: str) -> str:
                script = Path(folder) / (words[0] + ".bash")
                return self.run_quietly("bash", "-c", ask, str(script), "_" + words[0], *words).strip()

            self.assertEqual(completed("atoll", "dev", "do"), "down")
            self.assertEqual(completed("atoll", "dev", "down", "--wi"), "--wipe")
            self.assertEqual(completed("atolld", "--log-level", "w"), "warn")


if __name__ == "__main__":
    unittest.main(verbosity=2)
