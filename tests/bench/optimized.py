"""Keeps the benchmarks from measuring the slower programs of the quick profile."""

import os
import subprocess
import sys


def optimized_build(folder: str = "") -> str:
    """Returns the build folder, by default that of ATOLL. Exits if its daemon has the quick profile."""
    folder = folder or os.path.dirname(os.environ.get("ATOLL", "build/atoll"))
    daemon = os.path.join(folder, "atolld")
    if os.path.exists(daemon) and "quick profile" in subprocess.check_output([daemon, "--version"], text=True):
        sys.exit(f"found the quick profile in {folder}, expected optimized programs; run `tools/build --optimized`")
    return folder
