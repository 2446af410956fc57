#!/usr/bin/env python3
"""Precompiles headers for the quick profile.

Example: precompile.py base.pch map,crdt/base/key.h clang++-22 -std=c++23 -I..

Clang stores absolute paths in a precompiled header, so no other checkout can use the file, and ccache must not cache
it. The objects that are compiled with the file do not depend on those paths. This script therefore writes a checksum of
the file's inputs, which ccache reads instead of the file (its setting pch_external_checksum)."""

import hashlib
import subprocess
import sys
from pathlib import Path


def precompile(output: Path, headers: list[str], compiler: list[str]) -> int:
    source, depfile = output.with_suffix(".h"), output.with_suffix(".d")
    source.write_text("".join(f"#include <{header}>\n" for header in headers))
    command = [word for word in compiler if Path(word).name != "ccache"] + [
        "-x", "c++-header", "-fpch-instantiate-templates", "-Xclang", "-fno-pch-timestamp",
        "-MD", "-MF", str(depfile), "-o", str(output), str(source)]
    if status := subprocess.call(command):
        return status
    inputs = [name for name in depfile.read_text().split()[1:] if name != "\\"]
    checksum = hashlib.sha256(" ".join(command).encode())
    for name in inputs:
        checksum.update(Path(name).read_bytes())
    Path(f"{output}.sum").write_text(checksum.hexdigest())
    # Ninja would take the source, which is newer than the start of this command, for a changed input.
    depfile.write_text(f"{output}: {' '.join(name for name in inputs if name != str(source))}\n")
    return 0


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    sys.exit(precompile(Path(sys.argv[1]), sys.argv[2].split(","), sys.argv[3:]))
