#!/usr/bin/env python3
"""Builds the Containerfile with Buildah, without a container engine and without an image registry.

mmdebstrap makes the base image from this machine's package source, and this machine's GCC is added to it. A work folder
keeps the layers, so a second build repeats only the steps that have changed."""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
sys.path.insert(1, str(SOURCE / "tests/packages"))
from debian import copy_compiler  # noqa: E402

BASE = "localhost/atoll-base"
# Debian's slim image leaves these files out, so the Containerfile must not need them.
SLIM = (*("path-exclude=/usr/share/{}/*".format(name) for name in ("doc", "info", "locale", "man")),
        "path-include=/usr/share/doc/*/copyright")
PROGRAMS = ("buildah", "mmdebstrap")


def add_options(parser):
    parser.add_argument("--work", type=Path, help="keep the layers and the image in this folder")
    parser.add_argument("--programs", type=Path, help="take atolld and atoll from this folder instead of compiling; "
                        "the compile step is then checked only as far as a dry run of ninja")


class Image:
    """The image in a work folder: its file system in `root`, and its settings in `config`."""

    def __init__(self, work):
        self.work = work.resolve()
        self.root = self.work / "root"

    @property
    def config(self):
        return json.loads((self.work / "config.json").read_text())

    def buildah(self, *arguments, **options):
        command = ["buildah", "--root", self.work / "layers", "--runroot", self.work / "run", *arguments]
        return subprocess.run(command, text=True, **{"check": True, **options})

    def ask(self, *arguments):
        return self.buildah(*arguments, stdout=subprocess.PIPE).stdout.strip()

    def make_base(self):
        if self.buildah("inspect", "--type", "image", BASE, check=False, capture_output=True).returncode == 0:
            return
        archive = self.work / "base.tar"
        if not archive.exists():
            dumped = subprocess.run(["apt-config", "dump"], capture_output=True, text=True, check=True).stdout
            wanted = ("Acquire::http", "Acquire::Check", "Acquire::Languages")
            settings = self.work / "apt.conf"
            settings.write_text("".join(line + "\n" for line in dumped.splitlines() if line.startswith(wanted)))
            subprocess.run(["mmdebstrap", "--mode=root", "--variant=apt", "--format=tar", f"--aptopt={settings}",
                            *("--dpkgopt=" + option for option in SLIM), "bookworm", self.work / "base.new"],
                           check=True)
            (self.work / "base.new").rename(archive)
        container = self.ask("from", "scratch")
        self.buildah("add", "--quiet", container, archive, "/")
        copy_compiler(Path(self.ask("mount", container)))
        self.buildah("commit", "--quiet", "--rm", container, BASE)

    def build_stage(self, name, *options):
        self.buildah("build", "--isolation", "chroot", "--pull-never", "--layers", "--force-rm", "--format", "docker",
                     "--build-arg", "BASE=" + BASE, "--tag", "localhost/" + name, *options, SOURCE)

    def plan_compilation(self):
        self.build_stage("atoll-configured", "--target", "configured")
        container = self.ask("from", "--pull-never", "localhost/atoll-configured")
        try:
            self.ask("run", "--isolation", "chroot", container, "ninja", "-n", "-C", "/build", "atolld", "atoll")
        finally:
            self.ask("rm", container)

    def build(self, programs=None):
        self.work.mkdir(parents=True, exist_ok=True)
        self.make_base()
        if programs is None:
            self.build_stage("atoll")
        else:
            self.plan_compilation()
            with tempfile.TemporaryDirectory(dir=self.work) as compiled:
                (Path(compiled) / "build").mkdir()
                for name in ("atolld", "atoll"):
                    shutil.copy(programs / name, Path(compiled) / "build")
                self.build_stage("atoll", "--build-context", "compiled=" + compiled)
        self.unpack()

    def unpack(self):
        shutil.rmtree(self.root, ignore_errors=True)
        container = self.ask("from", "--pull-never", "localhost/atoll")
        try:
            subprocess.run(["cp", "--archive", self.ask("mount", container), self.root], check=True)
        finally:
            self.ask("rm", container)
        described = json.loads(self.ask("inspect", "--type", "image", "localhost/atoll"))
        (self.work / "config.json").write_text(json.dumps(described["Docker"]["config"], indent=2))


if __name__ == "__main__":
    command_line = argparse.ArgumentParser(description=__doc__)
    add_options(command_line)
    chosen = command_line.parse_args()
    if chosen.work is None:
        command_line.error("expected --work FOLDER")
    Image(chosen.work).build(chosen.programs)
