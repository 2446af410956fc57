#!/usr/bin/env python3
"""The site builds without a warning: every link has a target, and the contents list every page."""

import shutil
import subprocess
import tempfile

import tree


def build(root: str, folder: str) -> list[str]:
    if shutil.which("mkdocs") is None:
        raise tree.Skip("found no mkdocs, expected it; tools/packages site installs it")
    done = subprocess.run(["mkdocs", "build", "--config-file", "tools/manual/mkdocs.yml", "--site-dir", folder],
                          cwd=root, capture_output=True, text=True, check=False)
    return ["mkdocs failed:\n" + done.stderr + done.stdout] if done.returncode else []


def check(root: str) -> list[str]:
    with tempfile.TemporaryDirectory() as folder:
        return build(root, folder)


if __name__ == "__main__":
    tree.run(check)
