#!/usr/bin/env python3
"""An ordinary user runs three regions from the release archive in bare Debian 12 and 13, and root runs its units.

    [ATOLL_PROGRAMS=BUILD_DIR] archive_test.py"""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from booted import BootedTest
from debian import ENVIRONMENT, Debian, build_archive, runs_on_debian_12
from fixture import SOURCE, require_root_and

AS_USER = 'ip link set lo up && mount -t proc proc "$0/proc" && exec chroot --userspec=1000:1000 "$0" sh -exc "$1"'
MAIN_JOB = """
cd /download
sha256sum --check atoll-*.sha256
mkdir "/tmp/my programs"
cd "/tmp/my programs"
tar -xf /download/atoll-*.tar.gz
cd atoll-*
sha256sum --quiet --check share/doc/atoll/SHA256SUMS
bin/atoll dev up
bin/atoll dev cut eu us
bin/atoll incr visits 2 --region eu
bin/atoll incr visits 40 --region us
bin/atoll dev heal
bin/atoll digest --wait 120
test "$(bin/atoll get visits --region ap)" = 42
bin/atoll drill --input /var/lib/dpkg/status
bin/atoll dev down
mv "$PWD" /tmp/moved
cd /tmp/moved
ln -s /tmp/moved/bin/atoll /tmp/link
/tmp/link dev up
test "$(/tmp/link get visits --region us)" = 42
/tmp/link dev down --wipe
"""
# The trusted certificates lie where RHEL has them, and Debian's paths do not exist.
OTHER_AUTHORITIES = """
bundle=/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem
mkdir -p ${bundle%/*}
openssl req -x509 -newkey ed25519 -nodes -subj /CN=redis -addext subjectAltName=IP:127.0.0.1 -keyout /key -out /cert
rm -rf /usr/lib/ssl /etc/ssl
redis-server --bind 127.0.0.1 --port 6390 --tls-port 6391 --tls-cert-file /cert --tls-key-file /key \\
  --tls-auth-clients no --daemonize yes
until redis-cli -p 6390 set imported yes; do sleep 0.1; done
atoll import rediss://127.0.0.1:6391 2>&1 | grep -e --cacert
cp /cert $bundle
atoll import rediss://127.0.0.1:6391
"""


class Archive(BootedTest):
    archive: Path

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.archive = build_archive(SOURCE, cls.folder / "download")

    def run_main_job(self, release: str) -> Debian:
        """The namespaces end all nodes together with the job."""
        debian = Debian(self.folder / release, release)
        shutil.copytree(self.archive.parent, debian.root / "download")
        subprocess.run(["unshare", "--net", "--mount", "--pid", "--kill-child", "sh", "-c", AS_USER, str(debian.root),
                        MAIN_JOB], env=ENVIRONMENT, check=True, timeout=900)
        return debian

    @unittest.skipUnless(runs_on_debian_12(), "only an archive from Debian 12 runs on Debian 12")
    def test_debian_12_runs_the_main_job(self) -> None:
        self.run_main_job("bookworm")

    def test_debian_13_runs_the_main_job_and_the_units(self) -> None:
        debian = self.run_main_job("trixie")
        debian.run("apt-get", "install", "-y", "--no-install-recommends", "systemd-sysv", "openssl", "redis-server")
        self.root = debian.root
        self.boot()
        blocks = (SOURCE / "docs/operations/install.md").read_text().split("```")[1::2]
        self.run_script("cd /download" + next(block for block in blocks if "systemd-sysusers" in block))
        self.run_script("atoll node init eu-1")
        self.run_script(OTHER_AUTHORITIES)
        self.done("systemctl", "restart", "atoll@eu-1")
        self.wait_until(lambda: self.run_inside("redis-cli", "-p", "7000", "get", "imported")[1] == "yes\n")
        self.done("systemctl", "start", "atoll-backup.service", "atoll-topology@eu-1.service")
        self.run_script("atoll backup verify /var/lib/atoll-backup/backups")

    def run_script(self, script: str) -> None:
        self.done("sh", "-exc", "PATH=/usr/local/bin:$PATH\n" + script)

    def test_licenses_cover_libraries_and_compiled_in_code(self) -> None:
        names = subprocess.check_output(["tar", "-tf", self.archive], text=True)
        for name in ("libzmq5/copyright", "libstdc++6/copyright", "liblua5.1-0-dev/copyright", "common-licenses/GPL-3"):
            self.assertIn("/share/doc/atoll/bundled/" + name, names)

    def test_a_symbol_of_a_newer_glibc_is_refused(self) -> None:
        programs = self.folder / "newer"
        programs.mkdir()
        code = "#include <stdlib.h>\nint main() { return *new int(arc4random()); }"
        subprocess.run(["g++", "-x", "c++", "-", "-o", programs / "atoll"], input=code, text=True, check=True)
        shutil.copy(programs / "atoll", programs / "atolld")
        done = subprocess.run([SOURCE / "tools/archive", "--glibc", "2.34", "--programs", programs, programs],
                              capture_output=True, text=True)
        self.assertEqual(done.returncode, 1)
        self.assertIn("bin/atolld needs GLIBC_2.36 for arc4random", done.stderr)
        self.assertEqual(sorted(os.listdir(programs)), ["atoll", "atolld"])


if __name__ == "__main__":
    require_root_and("mmdebstrap", "systemd-nspawn")
    unittest.main(verbosity=2)
