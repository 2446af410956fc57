"""Lets MkDocs build the site from pages that are written to be read in the repository.

The site has the layout of the repository, so relative links keep their meaning. The pages are rendered as CommonMark,
because the Markdown dialect of MkDocs needs other indentation in lists. Each warning fails the build."""

import json
import logging
import os
import re
from collections import Counter
from pathlib import Path
from typing import Any

from markdown.extensions.toc import nest_toc_tokens  # type: ignore
from markdown_it import MarkdownIt
from mkdocs.structure.files import File, Files
from mkdocs.structure.nav import Link, Navigation
from mkdocs.structure.toc import get_toc
from mkdocs.utils import copy_file

CONTENTS = "docs/README.md"
INTERNALS = "docs/internals/"
COMMANDS = "docs/reference/redis"
COMMAND_ROW = re.compile(r"<tr[^>]*>(\n<td><code>((\w+)[\w -]*)</code></td>\n<td>([a-z ]+)</td>)")
LINK = re.compile(r"\[([^]]+)\]\(([^)#]+\.md)\)")
MARKDOWN = MarkdownIt("commonmark").enable("table")
log = logging.getLogger("mkdocs.hooks")


def root_of(config: Any) -> Path:
    return Path(config.docs_dir).parent


def is_internal(path: str) -> bool:
    return path.startswith(INTERNALS)


def navigation(root: Path, contents: str) -> list[Any]:
    """Makes a tab of each section of a book's contents, and a heading of each table row that begins with a subject."""
    folder = os.path.dirname(contents)
    tabs: list[Any] = []
    for section in (root / contents).read_text().split("\n## ")[1:]:
        title, *lines = section.splitlines()
        entries: list[Any] = []
        for line in lines:
            paths = [(name, os.path.normpath(os.path.join(folder, path))) for name, path in LINK.findall(line)]
            pages = [{name: path} for name, path in paths if is_internal(path) == is_internal(contents)]
            subject = re.match(r"\| ([^[|]+) \|", line)
            entries += [{subject[1]: pages}] if subject and pages else pages
        tabs.append({title: entries})
    return tabs


def on_files(files: Any, config: Any) -> Any:
    root = root_of(config)
    config.nav = [{"Home": [{"Atoll": "README.md"}, {"Contents": CONTENTS}]}, *navigation(root, CONTENTS),
                  {"Internals": [{"Contents": INTERNALS + "README.md"}]}, *navigation(root, INTERNALS + "README.md")]
    theme = [file for file in files if not Path(file.abs_src_path).is_relative_to(config.docs_dir)]
    pages = sorted([*root.glob("*.md"), *root.glob("docs/**/*.md")])
    return Files(theme + [File(str(page.relative_to(root)), str(root), config.site_dir, False) for page in pages])


def on_nav(nav: Any, config: Any, files: Any) -> None:
    for file in files.documentation_pages():
        if file.page not in nav.pages:
            contents = INTERNALS + "README.md" if is_internal(file.src_uri) else CONTENTS
            log.warning("%s: found no link to %s, expected one to every page", contents, file.src_uri)


def on_page_context(context: Any, page: Any, config: Any, nav: Any) -> Any:
    """Shows only the tabs of the page's own book, and one tab that leads to the other book."""
    border = [tab.title for tab in nav.items].index("Internals")
    if is_internal(page.file.src_uri):
        tabs = [*nav.items[border:], Link("Manual", "docs/index.html")]
    else:
        tabs = [*nav.items[:border], Link("Internals", INTERNALS + "index.html")]
    context["nav"] = Navigation(tabs, nav.pages)
    return context


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Leaves MkDocs nothing to render, because on_page_content() replaces the result."""
    return ""


def site_address(address: str, page: Any, config: Any, files: Any) -> str:
    """Translates a link of the repository. A target that is no page is copied, and source code becomes plain text."""
    path, mark, heading = address.partition("#")
    if not path or re.match(r"[a-z]+:", path):
        return address
    name = os.path.normpath(os.path.join(os.path.dirname(page.file.src_uri), path))
    if target := files.get_file_from_path(name):
        return target.url_relative_to(page.file) + mark + heading
    if name.startswith("..") or not (root_of(config) / name).is_file():
        log.warning("%s: found a link to %s, expected a file of the repository", page.file.src_uri, address)
        return address
    suffix = "" if name.endswith((".png", ".svg", ".json")) else ".txt"
    copy_file(str(root_of(config) / name), os.path.join(config.site_dir, name + suffix))
    return path + suffix


def on_page_content(html: str, page: Any, config: Any, files: Any) -> str:
    tokens = MARKDOWN.parse(Path(page.file.abs_src_path).read_text())
    headings = []
    seen: Counter[str] = Counter()
    for opening, token in zip(tokens, tokens[1:]):
        children = token.children or []
        if opening.type == "heading_open":  # A heading gets the id that GitHub would give it.
            text = "".join(child.content for child in children)
            slug = re.sub(r"[^\w -]", "", text.lower()).replace(" ", "-")
            opening.attrs["id"] = "{}-{}".format(slug, seen[slug]) if seen[slug] else slug
            seen[slug] += 1
            headings.append({"level": int(opening.tag[1]), "id": opening.attrs["id"], "name": text})
        for child in children:
            for name in child.attrs.keys() & {"href", "src"}:
                child.attrs[name] = site_address(str(child.attrs[name]), page, config, files)
    page.toc = get_toc(nest_toc_tokens(headings))
    html = MARKDOWN.renderer.render(tokens, MARKDOWN.options, {})
    return COMMAND_ROW.sub(r'<tr id="\3">\1', html) if page.file.src_uri == COMMANDS + ".md" else html


def on_env(env: Any, config: Any, files: Any) -> None:
    """Checks the links to headings. All pages have been rendered by now."""
    pages = {file.dest_uri: file.page.content for file in files.documentation_pages()}
    for name, html in pages.items():
        for path, heading in re.findall(r'href="([^":#]*)#([^"]+)"', html):
            target = os.path.normpath(os.path.join(os.path.dirname(name), path)) if path else name
            if 'id="{}"'.format(heading) not in pages.get(target, ""):
                log.warning("%s: found a link to %s#%s, expected a heading of that page", name, path, heading)


def command_entries(site: Path) -> list[dict[str, str]]:
    """Makes a search result of each row of Redis commands, because one word counts little in the whole table."""
    rows = COMMAND_ROW.findall((site / f"{COMMANDS}.html").read_text())
    return [{"location": f"{COMMANDS}.html#{first}", "title": names, "text": f"{names} ({support})"}
            for _, names, first, support in rows]


def on_post_build(config: Any) -> None:
    """Writes the scripts of theme/offline.js. The internals have their own index, so that they hide no user's page."""
    folder = Path(config.site_dir, "search")
    worker, = folder.parent.glob("assets/javascripts/workers/search.*.js")
    ranking = Path(__file__).with_name("ranking.js")
    (folder / "worker.js").write_text("searchWorker = " + json.dumps(worker.read_text() + "\n" + ranking.read_text()))
    index = json.loads((folder / "search_index.json").read_text())
    index["docs"] += command_entries(folder.parent)
    empty = json.dumps({**index, "docs": []})
    (folder / "search_index.json").write_text(empty)
    (folder / "search_index.js").write_text("var __index = " + empty)
    for part in ("manual", "internals"):
        entries = [entry for entry in index["docs"] if is_internal(entry["location"]) == (part == "internals")]
        (folder / (part + ".js")).write_text("searchIndex = " + json.dumps({**index, "docs": entries}))
