"""A bare Debian in a folder, for tests of the packages."""

import os
import platform
import shutil
import subprocess
import unittest
from pathlib import Path

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8", "HOME": "/tmp", "TERM": "dumb"}
# Packages install only on the release that has built them.
RELEASE = platform.freedesktop_os_release().get("VERSION_CODENAME", "")


def build_packages(source: Path, revision: str, out: Path) -> None:
    """If ATOLL_PROGRAMS names a folder with atoll and atolld, these two are packed, and nothing is compiled."""
    if "ATOLL_PROGRAMS" not in os.environ:
        subprocess.run([str(source / "tools/package"), "--revision", revision, str(out)], check=True)
        return
    programs = Path(os.environ["ATOLL_PROGRAMS"]).resolve()
    version = subprocess.check_output([programs / "atoll", "--version"], text=True).split()[1]
    out.mkdir()
    subprocess.run([source / "tools/debian/pack", out.parent, version + "-" + revision, out, programs], check=True)


def build_archive(source: Path, out: Path, arch: str = "") -> Path:
    """ATOLL_PROGRAMS applies unless `arch` is given. The archive needs glibc 2.34 only if Debian 12 builds it."""
    options = ["--arch", arch] if arch else []
    if not arch and "ATOLL_PROGRAMS" in os.environ:
        options += ["--programs", os.environ["ATOLL_PROGRAMS"]]
    if not runs_on_debian_12():
        options += ["--glibc", platform.libc_ver()[1]]
    subprocess.run([str(source / "tools/archive"), *options, str(out)], check=True)
    return next(out.glob("*.tar.gz"))


def runs_on_debian_12() -> bool:
    return RELEASE == "bookworm"


def copy_compiler(root: Path) -> None:
    """Makes this machine's GCC the default of the Debian in `root`, whose own GCC is too old."""
    report = subprocess.run(["g++", "-v"], capture_output=True, text=True, check=True).stderr
    driver = next(line.partition("=")[2] for line in report.splitlines() if line.startswith("COLLECT_GCC="))
    program = Path(shutil.which(driver) or driver).resolve()
    prefix = program.parents[1]
    if prefix == Path("/usr"):
        raise unittest.SkipTest("found GCC in /usr, expected a folder of its own that can be copied")
    shutil.copytree(prefix, root / prefix.relative_to("/"), symlinks=True, dirs_exist_ok=True)
    for name in ("c++", "g++"):
        wrapper = root / "usr/local/bin" / name
        wrapper.parent.mkdir(parents=True, exist_ok=True)
        wrapper.unlink(missing_ok=True)
        wrapper.write_text(f'#!/bin/sh\nexec {program} --sysroot=/ "$@"\n')
        wrapper.chmod(0o755)
    (root / "etc/ld.so.conf.d").mkdir(parents=True, exist_ok=True)
    (root / "etc/ld.so.conf.d/00-gcc.conf").write_text(f"{prefix}/lib64\n{prefix}/lib\n")


class Debian:
    def __init__(self, root: Path, release: str = RELEASE) -> None:
        """Uses this machine's settings for apt, and its names of hosts."""
        self.root = root
        dumped = subprocess.run(["apt-config", "dump"], capture_output=True, text=True, check=True).stdout
        wanted = ("Acquire::http", "Acquire::Check", "Acquire::Languages")
        settings = root.parent / "apt.conf"
        settings.write_text("".join(line + "\n" for line in dumped.splitlines() if line.startswith(wanted)))
        subprocess.run(["mmdebstrap", "--mode=root", "--variant=apt", "--aptopt={}".format(settings), release,
                        str(root)], check=True)
        for name in ("resolv.conf", "hosts"):
            shutil.copy("/etc/" + name, root / "etc" / name)
        self.run("apt-get", "update")

    def start(self, *command: str, **options: object) -> subprocess.Popen:
        return subprocess.Popen(["chroot", str(self.root), *command], env=ENVIRONMENT, text=True,
                                **options)  # type: ignore[call-overload]

    def run(self, *command: str, expected: int = 0) -> str:
        """What the command prints, on both outputs. There is no terminal."""
        process = self.start(*command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                             start_new_session=True)
        printed, _ = process.communicate(timeout=900)
        if process.returncode != expected:
            raise AssertionError("{}: exit status {}\n{}".format(" ".join(command), process.returncode, printed))
        return printed

    def run_at_terminal(self, *command: str, answer: str) -> str:
        """Types `answer` at a terminal, whatever is asked."""
        ours, theirs = os.openpty()
        os.write(ours, answer.encode())
        process = self.start("setsid", "--ctty", "--wait", *command, stdin=theirs, stdout=theirs, stderr=theirs)
        os.close(theirs)
        printed = b""
        try:
            while chunk := os.read(ours, 4096):
                printed += chunk
        except OSError:  # the terminal's other end is closed
            pass
        os.close(ours)
        if process.wait(timeout=60) != 0:
            raise AssertionError("{}: exit status {}\n{}".format(" ".join(command), process.returncode, printed))
        return printed.decode()

    def install(self, folder: Path) -> str:
        """Installs the packages of Atoll that lie in `folder`."""
        inside = self.root / "packages"
        shutil.rmtree(inside, ignore_errors=True)
        shutil.copytree(folder, inside)
        names = ["/packages/" + path.name for path in sorted(inside.glob("*.deb"))]
        return self.run("apt-get", "install", "-y", "--no-install-recommends", *names)
