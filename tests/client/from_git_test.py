#!/usr/bin/env python3
"""Somebody's program in an empty folder, which has nothing of Atoll but the URL of its repository: it compiles, links
and adds to a counter. It is built with Meson and with CMake. `--long`: with an installed library as well."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest

SOURCE, TOY = (os.path.abspath(path) for path in sys.argv[1:3])
LONG = "--long" in sys.argv[3:]
del sys.argv[1:]

PROGRAM = """#include <atoll/client.h>
#include <iostream>

int main(int, char** argv) {
  const auto client = atolldb::client::Client::open(std::string(argv[1]), {.region = "eu"});
  if (!client) return 1;
  const auto sum = (*client)->add("visits", 1);
  if (!sum.done()) return 1;
  std::cout << sum.value.value_or(0) << std::endl;
}
"""
WRAP = "[wrap-git]\nurl = file://{}\nrevision = head\ndepth = 1\n[provide]\ndependency_names = atoll\n"
MESON = """project('visits', 'cpp', default_options: ['cpp_std=c++20', 'optimization=0'])
executable('visits', 'visits.cc', dependencies: dependency('atoll'))
"""
CMAKE = """cmake_minimum_required(VERSION 4.4)
project(visits LANGUAGES CXX)
{}
add_executable(visits visits.cc)
target_link_libraries(visits PRIVATE {})
"""
FETCH = """include(FetchContent)
FetchContent_Declare(atoll GIT_REPOSITORY file://{} GIT_TAG HEAD)
FetchContent_MakeAvailable(atoll)"""


@unittest.skipUnless(os.path.exists(SOURCE + "/.git") and shutil.which("git"), "the source is no git repository")
class FromGit(unittest.TestCase):
    def setUp(self):
        self.dir = tempfile.mkdtemp()
        self.addCleanup(shutil.rmtree, self.dir)
        self.write("visits.cc", PROGRAM)

    def write(self, name, text):
        path = os.path.join(self.dir, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write(text)

    def run_here(self, *command, **environment):
        # With this base directory, ccache reuses the objects of an earlier run in another temporary folder.
        done = subprocess.run(command, cwd=self.dir, capture_output=True, text=True, timeout=3000,
                              env={**os.environ, "CCACHE_BASEDIR": self.dir, "CCACHE_NOHASHDIR": "1", **environment})
        self.assertEqual(done.returncode, 0, done.stdout[-4000:] + done.stderr[-4000:])
        return done.stdout

    def assert_counts(self, program, **environment):
        toy = subprocess.Popen([TOY, self.dir], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        try:
            self.assertEqual(toy.stdout.readline(), "ok\n")
            self.assertEqual(self.run_here(program, "topology.toml", **environment), "1\n")
        finally:
            toy.stdin.close()
            toy.wait(timeout=30)
            toy.stdout.close()

    def test_by_a_meson_wrap(self):
        self.write("meson.build", MESON)
        self.write("subprojects/atoll.wrap", WRAP.format(SOURCE))
        self.run_here("meson", "setup", "build")
        self.run_here("ninja", "-C", "build")
        self.assert_counts("build/visits")

    def test_by_fetch_content(self):
        self.write("CMakeLists.txt", CMAKE.format(FETCH.format(SOURCE), "atoll::atoll"))
        self.run_here("cmake", "-S", ".", "-B", "build", CMAKE_CXX_COMPILER_LAUNCHER=shutil.which("ccache") or "")
        self.run_here("cmake", "--build", "build", "-j2")
        self.assert_counts("build/visits")

    @unittest.skipUnless(LONG, "runs in the suite long")
    def test_installed_alone(self):
        self.run_here("git", "clone", "-q", "--depth", "1", "file://" + SOURCE, "atoll")
        prefix = os.path.join(self.dir, "prefix")
        self.run_here("meson", "setup", "of-atoll", "atoll", "-Dclient_only=true", "-Dprefix=" + prefix,
                      "-Dlibdir=lib", "-Doptimization=0")
        self.run_here("meson", "install", "-C", "of-atoll")
        where = {"LD_LIBRARY_PATH": prefix + "/lib", "PKG_CONFIG_PATH": prefix + "/lib/pkgconfig"}
        packages = ("set(CMAKE_CXX_STANDARD 20)\nfind_package(PkgConfig REQUIRED)\n"
                    "pkg_check_modules(atoll REQUIRED IMPORTED_TARGET atoll)")
        for how, target in (("find_package(atoll REQUIRED)", "atoll::atoll"), (packages, "PkgConfig::atoll")):
            with self.subTest(target):
                self.write("CMakeLists.txt", CMAKE.format(how, target))
                shutil.rmtree(os.path.join(self.dir, "build"), ignore_errors=True)
                self.run_here("cmake", "-S", ".", "-B", "build", "-DCMAKE_PREFIX_PATH=" + prefix, **where)
                self.run_here("cmake", "--build", "build", **where)
                self.assert_counts("build/visits", **where)


if __name__ == "__main__":
    unittest.main(verbosity=2)
