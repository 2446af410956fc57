#!/usr/bin/env python3
"""Makes the OpenAPI document and the web console constants of the daemon. Meson runs this when they change.

    embed.py OPENAPI_JSON CONSOLE_PAGE SOURCE DEPFILE"""

import base64
import hashlib
import re
import sys
from pathlib import Path

PIECE = 4096  # The compiler joins the pieces of a literal.
DELIMITER = "file"
# Clang warns of literals that are longer than every C++ compiler has to take.
SOURCE = """#include "region/http/paths/embedded.h"

#pragma GCC diagnostic ignored "-Woverlength-strings"

namespace atolldb::http {{
{}
}}  // namespace atolldb::http
"""
CONSTANT = """
constexpr char {0}Text[] =
{1};
const BytesView {0}({0}Text, sizeof {0}Text - 1);
"""
# The page runs its own script and style sheet, and calls its own node. Trusted Types make the browser refuse every
# assignment of markup, so a key or value cannot become HTML even through a mistake in the script.
POLICY = ("default-src 'none'; script-src '{}'; style-src '{}'; connect-src 'self'; img-src data:; base-uri 'none'; "
          "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'")
SCRIPT = re.compile(r'<script src="([\w.]+)"></script>\n')
STYLE = re.compile(r'<link rel="stylesheet" href="([\w.]+)">\n')


def console_scripts(folder: Path) -> list[Path]:
    """The script files in the order in which the page runs them."""
    return [folder / name for name in SCRIPT.findall((folder / "page.html").read_text("utf-8"))]


def joined(paths: list[Path]) -> str:
    """The files without their comments and indentation. No source has a string that spans lines."""
    text = "".join(path.read_text("utf-8") for path in paths)
    text = re.sub(r"^ */\*(?:(?!\*/).)*\*/\n", "", text, flags=re.M | re.S)
    return "".join(line.strip() + "\n" for line in text.splitlines() if line and not line.strip().startswith("//"))


def hash_of(text: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()


def console_page(folder: Path) -> tuple[str, str]:
    """Returns the console as one page, and the Content-Security-Policy that admits it."""
    page = (folder / "page.html").read_text("utf-8")
    script = '"use strict";\n' + joined(console_scripts(folder))
    style = joined([folder / name for name in STYLE.findall(page)])
    page = STYLE.sub("", SCRIPT.sub("", page))
    page = page.replace("</head>", "<style>{}</style>\n</head>".format(style))
    page = page.replace("</body>", "<script>{}</script>\n</body>".format(script))
    return page, POLICY.format(hash_of(script), hash_of(style))


def constant(name: str, text: str) -> str:
    if ")" + DELIMITER in text:
        sys.exit("{}: found ){}, expected a text without it".format(name, DELIMITER))
    pieces = [text[i:i + PIECE] for i in range(0, len(text), PIECE)]
    return CONSTANT.format(name, "\n".join('    R"{0}({1}){0}"'.format(DELIMITER, piece) for piece in pieces))


def main(openapi: str, html: str, source: str, depfile: str) -> None:
    folder = Path(html).parent
    inputs = [str(path).replace(" ", "\\ ") for path in sorted(folder.iterdir()) if path.suffix in (".js", ".css")]
    Path(depfile).write_text("{}: {}\n".format(source, " ".join(inputs)), "utf-8")
    page, policy = console_page(folder)
    texts = {"kOpenApi": Path(openapi).read_text("utf-8"), "kConsolePage": page, "kConsolePolicy": policy}
    Path(source).write_text(SOURCE.format("".join(constant(*item) for item in texts.items())), "utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
