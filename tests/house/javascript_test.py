#!/usr/bin/env python3
"""The console's scripts pass ESLint and TypeScript's strict check of their JSDoc types, and the page stays small."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import tree

FOLDER = "region/http/console"
PAGE_BYTES_MAX = 100_000
TSC = ["tsc", "--allowJs", "--checkJs", "--noEmit", "--strict", "--noUnusedLocals", "--noUnusedParameters",
       "--skipDefaultLibCheck", "--target", "es2020", "--lib", "es2020,dom,dom.iterable", "--pretty", "false"]
RULES = {"eqeqeq": 2, "no-var": 2, "prefer-const": 2, "no-shadow": 2, "no-eval": 2, "no-implied-eval": 2,
         "no-new-func": 2, "semi": 2, "quotes": [2, "double"],
         "max-len": [2, {"code": 120, "ignoreStrings": True, "ignoreTemplateLiterals": True}],
         "no-restricted-properties": [2, *({"property": name, "message": "Users' bytes must stay text."}
                                           for name in ("innerHTML", "outerHTML", "insertAdjacentHTML"))]}
ESLINT = ["eslint", "--stdin", "--no-eslintrc", "--format", "unix", "--env", "browser,es2020",
          "--parser-options", "ecmaVersion:2020", "--rule", json.dumps({**RULES, "no-undef": 2, "no-unused-vars": 2})]


def run(root: str, command: list[str], text: str = "") -> list[str]:
    if shutil.which(command[0]) is None:
        raise tree.Skip("found no {}, expected it; tools/packages check installs it".format(command[0]))
    # A Node.js that is not Debian's does not look for Debian's modules by itself.
    done = subprocess.run(command, cwd=root, input=text, capture_output=True, text=True, check=False,
                          env={"NODE_PATH": "/usr/share/nodejs", **os.environ})
    return (done.stdout.splitlines() or ["{} failed: {}".format(command[0], done.stderr)]) if done.returncode else []


def lint(root: str, scripts: list[Path]) -> list[str]:
    """The scripts share one scope, so ESLint reads them joined."""
    texts = [path.read_text("utf-8") for path in scripts]
    places = ["{}/{}:{}".format(FOLDER, path.name, line + 1)
              for path, text in zip(scripts, texts) for line in range(text.count("\n"))]
    return [re.sub(r"^<text>:(\d+)", lambda found: places[int(found[1]) - 1], line)
            for line in run(root, ESLINT, "".join(texts)) if line]


def check(root: str) -> list[str]:
    sys.path.append(os.path.join(root, "region/http"))
    import embed
    folder = Path(root, FOLDER)
    scripts = embed.console_scripts(folder)
    findings = ["{}/{}:1: found a script that page.html does not name".format(FOLDER, path.name)
                for path in folder.glob("*.js") if path not in scripts]
    size = len(embed.console_page(folder)[0].encode())
    if size > PAGE_BYTES_MAX:
        findings.append("{}/page.html:1: found {} bytes, expected at most {}".format(FOLDER, size, PAGE_BYTES_MAX))
    return findings + lint(root, scripts) + run(root, [*TSC, *map(str, scripts), str(folder / "types.d.ts")])


if __name__ == "__main__":
    tree.run(check)
