# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the links between the pages of a built site."""

from __future__ import annotations

import html
import re
import urllib.parse
from pathlib import Path


def broken_links(site: Path) -> list[str]:
    """Describe each relative link whose file or anchor does not exist."""
    pages = {path.resolve(): path.read_text(encoding="utf-8") for path in site.rglob("*.html")}
    anchors = {path: set(re.findall(r'\bid="([^"]+)"', text)) for path, text in pages.items()}
    errors = []
    for path, text in sorted(pages.items()):
        article = re.search(r"(?s)<article.*</article>", text)
        for link in sorted(
            set(
                re.findall(
                    r'<(?:a|img)\b[^>]*? (?:href|src)="([^"]*)"', article[0] if article else ""
                )
            )
        ):
            url = urllib.parse.urlsplit(html.unescape(link))
            if url.scheme or url.netloc:
                continue
            target = (path.parent / urllib.parse.unquote(url.path)).resolve() if url.path else path
            if target.is_dir():
                target /= "index.html"
            if not target.exists() or (
                url.fragment and urllib.parse.unquote(url.fragment) not in anchors.get(target, ())
            ):
                errors.append(
                    f"{path.relative_to(site.resolve())} links to {link}, which does not exist"
                )
    return errors
