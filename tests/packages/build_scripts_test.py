#!/usr/bin/env python3
"""The build scripts after failures, and without apt, programs or libraries. Nothing is installed or built."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]


def run(*command: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, env={**os.environ, **variables}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False)


class BuildScripts(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="atoll-build-"))
        self.addCleanup(shutil.rmtree, self.folder)
        self.build = self.folder / "build"

    def packages_with(self, *programs: str) -> subprocess.CompletedProcess[str]:
        """Runs tools/packages on a system that has only these programs and the script's own tools."""
        for name in ("bash", "basename", "dirname", "grep"):
            (self.folder / name).symlink_to(str(shutil.which(name)))
        for name in programs:
            (self.folder / name).touch(0o755)
        return run(SOURCE / "tools/packages", "build", PATH=str(self.folder), CXX="")

    def configure(self, *options: str, **versions: str | None) -> subprocess.CompletedProcess[str]:
        """Configures the build on a system whose libraries have these versions. None makes a library unavailable."""
        for path in self.folder.glob("*.pc"):
            path.unlink()
        for name, version in versions.items():
            rest = f"Version: {version}" if version else "Version: 99\nRequires: an-absent-library"
            (self.folder / f"{name}.pc").write_text(f"Name: {name}\nDescription: {name}\n{rest}\n")
        cmake = self.folder / "cmake"  # Meson would otherwise find the real libraries through CMake.
        cmake.write_text('#!/bin/sh\ncase $1 in --version | --system-information) exec cmake "$@" ;; esac\n'
                         'exit 1\n')
        cmake.chmod(0o755)
        return run("bash", "-c", '. "$0"; configure "$@"', SOURCE / "tools/steps.sh", self.build, *options,
                   PKG_CONFIG_PATH=f"{self.folder}:{os.environ.get('PKG_CONFIG_PATH', '')}", CMAKE=str(cmake))

    def expect(self, status: int, done: subprocess.CompletedProcess[str], text: str = "") -> None:
        self.assertEqual(done.returncode, status, done.stdout)
        self.assertIn(text, done.stdout)

    def option(self, name: str) -> object:
        options = json.loads((self.build / "meson-info/intro-buildoptions.json").read_text())
        return next(option["value"] for option in options if option["name"] == name)

    def test_without_apt_the_missing_programs_are_named(self) -> None:
        self.expect(1, self.packages_with("cmake", "meson", "pkg-config"), "these programs are missing: c++ ninja\n")

    def test_without_apt_a_complete_system_is_accepted(self) -> None:
        self.expect(0, self.packages_with("c++", "cmake", "meson", "ninja", "pkg-config"), "found no apt-get")

    def test_unusable_libraries_are_named_together(self) -> None:
        done = self.configure("-Dtests=false", lmdb="1.0.0", liburing=None, libzstd="1.0")
        self.expect(1, done, "with their headers:\n")
        listed = done.stdout.partition("with their headers:\n")[2].partition("\n\n")[0]
        self.assertEqual(sorted(line.split()[0] for line in listed.splitlines()), ["liburing", "libzstd", "lmdb"])

    def test_each_test_belongs_to_exactly_one_run(self) -> None:
        def names(*options: str, rotates: str = "") -> list[str]:
            done = run(SOURCE / "tools/select_tests.py", self.build, *options, ATOLL_ROTATE_TESTS=rotates)
            self.expect(0, done)
            return done.stdout.splitlines()

        self.expect(0, self.configure("-Dtests=true"))
        tests = json.loads((self.build / "meson-info/intro-tests.json").read_text())
        self.assertCountEqual(names() + names("--tier=remaining"), names("--tier=full"))
        parts = [names("--tier=full", "--long", "--part=" + part) for part in ("cluster", "other")]
        self.assertCountEqual(sum(parts, names("--suite=check")), {test["name"] for test in tests})
        self.expect(1, run(SOURCE / "tools/select_tests.py", self.build, "--name=node kill"), "cluster node kill")
        everything = sorted({"--suite=" + suite.partition(":")[2] for test in tests for suite in test["suite"]
                             if ":" in suite})
        self.assertCountEqual(names(*everything, rotates="1") + names("--resting"), names(*everything))

    def test_a_failed_configuration_leaves_no_option_behind(self) -> None:
        self.expect(1, self.configure("-Dtests=true", "-Dwerror=true", lmdb=None))
        self.expect(0, self.configure("-Dtests=false", catch2=None))
        self.assertIs(self.option("werror"), False)
        self.expect(1, self.configure("-Dtests=true", "-Dwerror=true", catch2=None), "catch2")
        self.expect(0, self.configure(catch2=None))
        self.assertEqual((self.option("tests"), self.option("werror")), (False, False))


class Stubbed(unittest.TestCase):
    """The scripts run in a copy, in which stubs replace the programs that install, build and start Atoll."""

    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="atoll scripts "))).resolve()
        for name in ("tools", "stubs"):
            (self.root / name).mkdir()
        for name in ("build", "packages", "quickstart", "steps.sh"):
            shutil.copy(SOURCE / "tools" / name, self.root / "tools")
        for name in ("apt-get", "dpkg", "dpkg-query", "apt-cache", "clang++-22"):
            self.stub(name, "")
        self.stub("clang++", "exit 1")
        self.stub("meson", 'echo "$*" >options; test "$2" = --reconfigure && exit; mkdir -p "$2"\n'
                  'case $* in *profile=quick*) echo ATOLL_QUICK_PROFILE ;; esac >"$2/build.ninja"')
        self.stub("ninja", 'cp stubs/atoll "$4"')
        self.stub("sudo", 'shift; exec "$@"')
        self.stub("atoll", 'echo "called with $# words: $*"')

    def stub(self, name: str, script: str) -> None:
        (self.root / "stubs" / name).write_text(f"#!/bin/sh\ncd '{self.root}'\n{script}\n")
        (self.root / "stubs" / name).chmod(0o755)

    def shell(self, command: str, status: int = 0) -> str:
        done = run("env", "-C", self.root, "bash", "-ec", command, CXX="",
                   PATH=f"{self.root}/stubs:{os.environ['PATH']}")
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout


class Profiles(Stubbed):
    def test_each_profile_has_a_folder_that_keeps_its_options(self) -> None:
        for option, profile in (("", "quick"), ("--optimized", "optimized"), ("", "quick")):
            self.assertIn("profile: " + profile, self.shell("tools/quickstart " + option))
            self.assertEqual(os.readlink(self.root / "build"), "build-" + profile)
        self.assertNotIn(" -D", (self.root / "options").read_text())

    def test_another_profile_restarts_the_cluster(self) -> None:
        self.shell("tools/quickstart; mkdir .atoll-dev; touch .atoll-dev/topology.toml")
        self.assertNotIn("words: dev down", self.shell("tools/quickstart"))
        self.assertIn("words: dev down --dir", self.shell("tools/quickstart --optimized"))

    def test_without_clang_the_build_is_optimized(self) -> None:
        self.stub("clang++-22", "exit 1")
        self.assertIn("profile: optimized, in build-optimized", self.shell("tools/quickstart"))

    def test_an_existing_folder_is_used(self) -> None:
        self.assertIn("profile: optimized, in build\n", self.shell("meson setup build; tools/quickstart"))

    def test_optional_packages_that_cannot_be_installed_stop_nothing(self) -> None:
        self.stub("dpkg-query", "case $* in *clang* | *php-cli) ;; *) printf installed ;; esac")
        self.stub("apt-get", "touch asked; exit 100")
        self.shell("tools/packages basic; test ! -e asked")
        self.assertIn("recommends php-cli\n", self.shell("tools/packages test"))
        self.shell("tools/packages check", status=100)


class SecondAttempts(Stubbed):
    def test_an_interrupted_installation_is_completed(self) -> None:
        self.stub("dpkg", "case $* in --audit) echo unpacked ;; *--configure*) touch configured; exit 1 ;; esac")
        self.stub("apt-get", "case $* in *--fix-broken*) mv configured whole ;; *meson*) test -e whole ;; esac")
        self.shell("tools/packages build")

    def test_a_broken_package_source_is_passed_over(self) -> None:
        self.stub("apt-get", "case $* in *update) exit 100 ;; esac")
        self.assertIn("==> installing", self.shell("tools/packages build"))

    def test_the_quickstart_resumes_a_cluster_but_never_removes_it(self) -> None:
        self.shell("mkdir .atoll-dev; touch .atoll-dev/topology.toml")
        self.assertIn("words: dev up", self.shell("tools/quickstart"))
        self.assertNotIn("called with", self.shell("tools/quickstart --once", status=1))

    def test_the_suggested_commands_work_in_a_path_with_spaces(self) -> None:
        lines = self.shell("tools/quickstart --dir 'my data'").splitlines()
        pasted = [line for line in lines if line.lstrip().startswith(("cd ", "export ", "build/atoll dev heal"))]
        data = self.root / "my data"
        self.assertEqual(self.shell("\n".join([*pasted, "printenv ATOLL_TOPOLOGY"])),
                         f"called with 4 words: dev heal --dir {data}\n{data}/topology.toml\n")


if __name__ == "__main__":
    unittest.main()
