# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds the manual's site from the repository's Markdown. ``make docs`` runs it.

It copies the pages that docs/SUMMARY.md lists into a temporary folder, adds the generated
references, and runs Zensical on them. A link to a missing page, file or heading fails the build.
"""

from __future__ import annotations

import functools
import json
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import http_reference
import links
import pages
from summary import Contents, Entry, navigation, parse_contents

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SOURCE_URL = "https://github.com/hawserdb/hawser/blob/main/"
TAGLINE = (
    "Hawser is a replicated database for the state of AI agents. Agents continue after a crash, "
    "in one process at a time."
)
TIMEOUT = 600  # seconds, for each tool


def site_path(path: str) -> str:
    """Return the place in the site of a file of the repository."""
    inside = path.removeprefix("docs/") if path.startswith("docs/") else f"project/{path}"
    return re.sub(r"(^|/)README\.md$", r"\1index.md", inside)


class Site:
    """The Markdown files from which the site is built."""

    def __init__(self, folder: Path, contents: Contents) -> None:
        """Prepare to write the pages of a table of contents, and the rest of docs, to a folder."""
        self.folder = folder
        listed = {entry.path for section in contents.values() for entry in section}
        unlisted = (
            {path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md")}
            - listed
            - {"docs/SUMMARY.md"}
        )
        self._pages = {path for path in listed | unlisted if (ROOT / path).exists()}
        self.errors = [
            f"docs/SUMMARY.md lists {path}, which does not exist"
            for path in sorted(listed - self._pages)
        ]
        for path in sorted(unlisted):  # a page of a few lines only keeps an old address alive
            if (
                not path.startswith("docs/decisions/")
                and len((ROOT / path).read_text(encoding="utf-8").split()) > 60
            ):
                self.errors.append(f"{path} is missing from docs/SUMMARY.md")

    def copy_pages(self) -> None:
        """Copy all pages, and the pictures that they show."""
        for path in sorted(self._pages):
            text = (ROOT / path).read_text(encoding="utf-8")
            self.write(
                site_path(path), pages.replace_links(text, functools.partial(self._resolve, path))
            )

    def write(self, path: str, text: str) -> None:
        """Add a page."""
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_text(text, encoding="utf-8")

    def _resolve(self, page: str, link: str) -> str:
        """Return the target of a link in the site.

        Files that are not pages or pictures stay in the repository.
        """
        name, mark, anchor = link.partition("#")
        if not name or re.match(r"[a-z]+:", name):
            return link
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), name))
        if not (ROOT / target).exists():
            self.errors.append(f"{page} links to {link}, which does not exist")
            return link
        if target.endswith((".png", ".svg")):
            (self.folder / site_path(target)).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / target, self.folder / site_path(target))
        elif target not in self._pages:
            return SOURCE_URL + target + mark + anchor
        return (
            posixpath.relpath(site_path(target), posixpath.dirname(site_path(page)) or ".")
            + mark
            + anchor
        )


def write_typescript_reference(folder: Path) -> None:
    """Generate the TypeScript reference from the package's doc comments."""
    command: list[str | Path] = [
        HERE / "node_modules/.bin/typedoc",
        "--options",
        HERE / "typedoc.json",
        "--out",
        folder,
    ]
    subprocess.run(command, check=True, timeout=TIMEOUT)


def write_llms_txt(source: Path, out: Path, contents: Contents) -> None:
    """Write the files for coding agents.

    These are each page as Markdown, an index of the pages, and all guides in one file.
    """
    index, guides = [f"# Hawser\n\n> {TAGLINE}"], []
    for section, entries in contents.items():
        index.append(f"\n## {section}\n")
        for title, path, _ in entries:
            text = (source / path).read_text(encoding="utf-8")
            index.append(f"- [{title}]({path}): {pages.first_sentence(text)}")
            if section not in ("Reference", "Internals"):
                guides.append(text)
    shutil.copytree(source, out, dirs_exist_ok=True)
    (out / "llms.txt").write_text("\n".join(index) + "\n", encoding="utf-8")
    (out / "llms-full.txt").write_text("\n\n".join(guides), encoding="utf-8")


def render(source: Path, work: Path, contents: Contents) -> Path:
    """Run Zensical on the pages in source, and return the folder with its output."""
    shutil.copytree(source, work / "docs")
    for page in (work / "docs").rglob("*.md"):
        page.write_text(pages.for_generator(page.read_text(encoding="utf-8")), encoding="utf-8")
    shutil.copy(HERE / "node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js", work / "docs")
    nav = [{section: navigation(entries)} for section, entries in contents.items()]
    settings = (HERE / "mkdocs.yml").read_text(encoding="utf-8")
    (work / "mkdocs.yml").write_text(f"{settings}nav: {json.dumps(nav)}\n", encoding="utf-8")
    subprocess.run(
        [sys.executable, "-m", "zensical", "build", "--clean"],
        cwd=work,
        check=True,
        timeout=TIMEOUT,
    )
    return work / "site"


def build(out: Path) -> list[str]:
    """Build the site into a new folder, and return the errors in the manual."""
    contents = parse_contents((ROOT / "docs/SUMMARY.md").read_text(encoding="utf-8"))
    with tempfile.TemporaryDirectory() as temporary:
        site = Site(Path(temporary, "source"), contents)
        site.copy_pages()
        if site.errors:
            return site.errors
        site.write(
            "api/http.md",
            http_reference.page(json.loads((ROOT / "gateway/openapi.json").read_bytes())),
        )
        write_typescript_reference(site.folder / "api/typescript")
        contents = {
            section: [entry._replace(path=site_path(entry.path)) for entry in entries]
            for section, entries in contents.items()
        }
        contents["Reference"] += [
            Entry("TypeScript API", "api/typescript/index.md", "APIs"),
            Entry("HTTP routes", "api/http.md", "APIs"),
        ]
        shutil.copytree(render(site.folder, Path(temporary), contents), out)
        write_llms_txt(site.folder, out, contents)
    return links.broken_links(out)


def main() -> None:
    """Replace dist/site."""
    out = ROOT / "dist/site"
    shutil.rmtree(out, ignore_errors=True)
    if errors := build(out):
        sys.exit("\n".join(errors))
    print(
        f"built {out}; to read it, run: "
        "python3 -m http.server --bind 127.0.0.1 --directory dist/site"
    )


if __name__ == "__main__":
    main()
