# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts the repository's Markdown, as GitHub reads it, to the site generator's dialect."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable

FENCE = re.compile(r"(?ms)(^ *```.*?^ *```$)")
LIST_ITEM = re.compile(r" *([-*]|\d+\.) ")
TABS = {"python": "Python", "ts": "TypeScript", "go": "Go"}


def replace_links(text: str, replace: Callable[[str], str]) -> str:
    """Replace the target of each link and picture outside of code."""
    parts = FENCE.split(text)
    for i in range(0, len(parts), 2):
        parts[i] = re.sub(
            r"`[^`\n]*`|\]\(([^)\s]+)\)",
            lambda m: f"]({replace(m[1])})" if m[1] else m[0],
            parts[i],
        )
    return "".join(parts)


def first_sentence(text: str) -> str:
    """Return the first sentence of a page, without links and emphasis."""
    paragraphs = (p for p in FENCE.sub("", text).split("\n\n") if re.match(r"[\w`*\[]", p.strip()))
    plain = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", " ".join(next(paragraphs, "").split())).replace(
        "**", ""
    )
    return re.split(r"(?<=\.) ", plain)[0]


def for_generator(text: str) -> str:
    """Turn adjacent samples in different languages into tabs.

    Also indent the contents of lists by four spaces.
    """
    parts = FENCE.split(text)
    languages = [
        TABS.get(part.partition("\n")[0][3:]) if i % 2 else None for i, part in enumerate(parts)
    ]

    def is_pair(i: int) -> bool:
        first, second = (languages[j] if 0 <= j < len(parts) else None for j in (i, i + 2))
        return bool(first and second) and first != second and not parts[i + 1].strip()

    out = []
    for i, part in enumerate(parts):
        if i % 2 == 0:
            out.append(_indent_lists(part))
        elif is_pair(i) or is_pair(i - 2):
            out.append(f'\n=== "{languages[i]}"\n\n{textwrap.indent(part, "    ")}')
        elif part.startswith(" "):
            out.append(f"\n{textwrap.indent(textwrap.dedent(part), '    ')}\n")
        else:
            out.append(part)
    return "".join(out)


def _indent_lists(text: str) -> str:
    lines: list[str] = []
    for line in text.split("\n"):
        if (
            LIST_ITEM.match(line)
            and lines
            and re.match(r"\S", lines[-1])
            and not LIST_ITEM.match(lines[-1])
        ):
            lines.append("")  # the generator requires a blank line before a list
        lines.append(re.sub(r"^ {2,3}(?=\S)", "    ", line))
    return "\n".join(lines)
