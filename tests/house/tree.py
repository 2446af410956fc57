"""The project's own files, and the frame of every check on them.

A check is a module with `check(root) -> list of findings`, each "FILE:LINE: what is wrong and what to do"."""

import os
import re
import subprocess
import sys

SKIPPED_EXIT_STATUS = 77  # what Meson counts as skipped

CODE = (".h", ".cc")
TEXT = CODE + (".def", ".py", ".sh", ".md", ".toml", ".build", ".txt", ".yml", ".json", ".js", ".ts", ".css", ".html")
SHELL = re.compile(rb"#!.*\b(ba)?sh\n")
# Version 0.1.0. Linters whose findings in older files nobody has mended read newer ones only.
RELEASED = "dce5d5ea185da2337243e6b5185595f1c7c9e800"
# What a change is where HEAD is the upstream branch, or there is none: about as many as are pushed together.
LAST_COMMITS = 50


class Skip(Exception):
    """The check cannot run here; the message says what is missing."""


def files(root, suffixes):
    """Paths below `root` that end in one of `suffixes`, with '/' and sorted. Build folders and hidden ones are
    nobody's source."""
    found = []
    for folder, folders, names in os.walk(root):
        top = os.path.relpath(folder, root) == "."
        folders[:] = [f for f in folders
                      if f == ".ci" or not (f.startswith(".") or f == "__pycache__" or (top and f.startswith("build")))]
        for name in names:
            path = os.path.relpath(os.path.join(folder, name), root).replace(os.sep, "/")
            if path.endswith(suffixes):
                found.append(path)
    return sorted(found)


def scripts(root):
    """Shell scripts: those that end in .sh, and those without a suffix whose first line names a shell."""
    found = files(root, (".sh",))
    for path in files(root, ("",)):
        full = os.path.join(root, path)
        if "." not in os.path.basename(path) and os.path.isfile(full):
            with open(full, "rb") as file:
                if SHELL.match(file.readline()):
                    found.append(path)
    return sorted(found)


def sources(root):
    """Everything that a person writes: code, scripts, documents, build files."""
    return sorted({*files(root, TEXT), *scripts(root)})


def run_git(root: str, *arguments: str) -> "subprocess.CompletedProcess[str]":
    try:
        return subprocess.run(["git", "-C", root, *arguments], capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise Skip("found no git, expected it to tell new files from old ones") from None


def git(root: str, *arguments: str) -> list[str]:
    """The fields that git prints with the option -z."""
    done = run_git(root, *arguments)
    if done.returncode != 0:
        raise Skip("found no history back to {}, expected a full clone to tell new files from old ones: {}".format(
            RELEASED[:7], done.stderr.partition("\n")[0]))
    return done.stdout.split("\0")


def earlier_paths(root: str, base: str) -> dict[str, str]:
    """Present path -> path in the commit `base`, of each file of that commit. Moves are followed commit by commit, so
    a file keeps its history however much it changes before and after a move."""
    paths = {path: path for path in git(root, "ls-tree", "-r", "--name-only", base, "-z") if path}
    moves = ["--relative", "--find-renames", "-l0", "--diff-filter=R", "--name-status", "-z"]
    fields = [*git(root, "log", "--reverse", "--format=", *moves, base + "..HEAD"), *git(root, "diff", *moves, "HEAD")]
    fields = [field for field in fields if field]
    for before, after in zip(fields[1::3], fields[2::3]):
        if before in paths:
            paths[after] = paths.pop(before)
    return paths


def new_files(root: str, suffixes: tuple[str, ...]) -> list[str]:
    """Files added since the release, committed or not. Moved ones are old."""
    known = git(root, "ls-files", "--cached", "--others", "--exclude-standard", "-z")
    return sorted({*known}.difference(earlier_paths(root, RELEASED)).intersection(files(root, suffixes)))


def base_of_change(root: str) -> str:
    """The commit before the change at hand: where HEAD left the upstream branch, or some commits ago."""
    head, *_ = run_git(root, "rev-parse", "HEAD").stdout.splitlines() or [""]
    for found in (run_git(root, "merge-base", "HEAD", "@{upstream}"),
                  run_git(root, "rev-parse", "--verify", "HEAD~{}".format(LAST_COMMITS))):
        if found.returncode == 0 and found.stdout.strip() != head:
            return found.stdout.strip()
    return RELEASED


def without_folders(lines: list[str]) -> tuple[list[str], list[str]]:
    """The names of the project's headers that a file includes, sorted, and the file's other lines."""
    includes = sorted(os.path.basename(line) for line in lines if line.startswith('#include "'))
    return includes, [line for line in lines if not line.startswith('#include "')]


def touched_files(root: str, suffixes: tuple[str, ...]) -> list[str]:
    """Files that the change at hand adds or edits, committed or not. To move a file, or a header that it includes,
    is no edit."""
    base = base_of_change(root)
    earlier = earlier_paths(root, base)

    def only_moved(path: str) -> bool:
        if path not in earlier:
            return False
        before = run_git(root, "show", "{}:./{}".format(base, earlier[path])).stdout.split("\n")
        return without_folders(before) == without_folders(read_lines(root, path))

    untracked = git(root, "ls-files", "--others", "--exclude-standard", "-z")
    edited = git(root, "diff", "--relative", "--diff-filter=d", "--name-only", "-z", base)
    return sorted(path for path in {*edited, *untracked}.intersection(files(root, suffixes)) if not only_moved(path))


def latest_first(root: str, paths: list[str]) -> list[str]:
    """Sorts files of the change at hand by their last edit. Uncommitted files come first."""
    edited = git(root, "log", "--relative", "--name-only", "--format=", "-z", base_of_change(root) + "..HEAD")
    uncommitted = git(root, "diff", "--relative", "--name-only", "-z", "HEAD")
    ranks = {path: rank for rank, path in enumerate(dict.fromkeys(uncommitted + edited))}
    return sorted(paths, key=lambda path: ranks.get(path, -1))


def read_lines(root, path):
    with open(os.path.join(root, path), encoding="utf-8", errors="replace", newline="") as file:
        return file.read().split("\n")


def run(check):
    """Runs `check` on the folder that the command line names; the exit status says how it went."""
    try:
        findings = check(os.path.abspath(sys.argv[1]))
    except Skip as reason:
        print("skipped: {}".format(reason))
        sys.exit(SKIPPED_EXIT_STATUS)
    for finding in findings:
        print(finding)
    print("{} findings".format(len(findings)))
    sys.exit(1 if findings else 0)
