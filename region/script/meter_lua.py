#!/usr/bin/env python3
"""Turns Debian's static Lua library into one object file whose costly operations are metered (meter.h).

Lua's code is not changed; only symbols are renamed. A call from one of Lua's files to a function NAME that is listed
below goes to metered_NAME, and Lua's own definition becomes plain_NAME. The libraries for files, the operating system,
debugging and modules are left out, so they are not even part of the program.

    meter_lua.py ARCHIVE OBJECT

The variables AR, LD, NM and OBJCOPY name the tools for another architecture."""

import os
import re
import subprocess
import sys
import tempfile

LEFT_OUT = {"ldblib", "linit", "liolib", "loadlib", "loslib"}
# Functions of Lua, which are metered for the callers in all other files.
OF_LUA = {"luaD_call", "luaD_poscall", "luaD_precall", "luaF_findupval", "luaH_get", "luaH_getn", "luaH_getnum",
          "luaH_getstr", "luaH_next", "luaH_set", "luaH_setnum", "luaH_setstr", "luaK_concat", "luaK_infix",
          "luaS_newlstr", "luaX_next"}
# Functions of the C library, by the file whose calls are metered, with the name that follows "metered_".
OF_LIBC = {
    "lobject": {"strtod": "strtod"},
    "lstring": {"memcmp": "memcmp"},
    "lvm": {"__sprintf_chk": "sprintf", "pow": "pow", "strcoll": "strcoll"},
}


def run(tool: str, *words: str, folder: str) -> str:
    command = [os.environ.get(tool.upper(), tool), *words]
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def function_name(symbol: str) -> str:
    """Returns the name of the function in a C++ symbol, or the symbol itself if it is not mangled."""
    mangled = re.fullmatch(r"_Z(\d+)(.*)", symbol)
    return mangled[2][:int(mangled[1])] if mangled else symbol


def new_names(member: str, folder: str) -> dict[str, str]:
    """Returns the new name of each symbol of one object file that is to be renamed."""
    of_libc = OF_LIBC.get(member.split("-")[0], {})
    names = {}
    for line in run("nm", "--extern-only", "--portability", member, folder=folder).splitlines():
        symbol, kind = line.split()[:2]
        if symbol in of_libc:
            names[symbol] = "metered_" + of_libc[symbol]
        elif function_name(symbol) in OF_LUA:
            names[symbol] = ("metered_" if kind == "U" else "plain_") + function_name(symbol)
    return names


def main(archive: str, output: str) -> None:
    unmetered = {"metered_" + name for names in (OF_LUA, *(n.values() for n in OF_LIBC.values())) for name in names}
    with tempfile.TemporaryDirectory() as folder:
        run("ar", "x", archive, folder=folder)
        members = sorted(name for name in os.listdir(folder) if name.split("-")[0] not in LEFT_OUT)
        for member in members:
            names = new_names(member, folder)
            unmetered -= set(names.values())
            run("objcopy", *(f"--redefine-sym={old}={new}" for old, new in names.items()), member, folder=folder)
        if unmetered:
            sys.exit(f"found no caller for {', '.join(sorted(unmetered))} in {archive}, expected Debian's Lua 5.1.5")
        run("ld", "--relocatable", "-o", output, *members, folder=folder)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
