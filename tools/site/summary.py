# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The manual's table of contents."""

from __future__ import annotations

import itertools
import posixpath
import re
from typing import NamedTuple


class Entry(NamedTuple):
    """A page in the table of contents."""

    title: str
    path: str
    group: str  # the subheading above the page, or an empty string


Contents = dict[str, list[Entry]]
"""The sections of the manual, each with its pages."""


def parse_contents(summary: str) -> Contents:
    """Parse the text of docs/SUMMARY.md. The returned paths are relative to the repository."""
    contents: Contents = {}
    for section in summary.split("\n## ")[1:]:
        name, *lines = section.splitlines()
        contents[name] = []
        group = ""
        for line in lines:
            if line.startswith("### "):
                group = line.removeprefix("### ")
            elif link := re.match(r"- \[(.+?)\]\((.+?)\)", line):
                path = posixpath.normpath(f"docs/{link[2]}")
                contents[name].append(Entry(link[1], path, group))
    return contents


def navigation(entries: list[Entry]) -> list[object]:
    """Return a section's navigation in Zensical's format, with a submenu for each group."""
    items: list[object] = []
    for group, members in itertools.groupby(entries, key=lambda entry: entry.group):
        menu = [{entry.title: entry.path} for entry in members]
        if group:
            items.append({group: menu})
        else:
            items.extend(menu)
    return items
