# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Parses tokens, addresses and paths as shells, editors and secret stores write them.

The Go client and the TypeScript package implement the same rules. No error quotes a secret.
"""

from __future__ import annotations

import codecs
import os
import re

from .errors import Invalid

# A NUL, or what decoders and os.environ put in place of a byte that is not UTF-8.
UNDECODED = re.compile("[\0\ufffd\udc80-\udcff]")
QUOTED_LINE = re.compile(r"""("[^"]*"|'[^']*')\s*(?:[#;].*)?""")
COMMENT = re.compile(r"(?:^|\s)[#;].*")
TOKEN = re.compile(r"[!#-&(-~]*")  # visible ASCII except quotes
BEARER = re.compile(r"(?i)(?:authorization:\s*)?bearer\s")
SECRET = re.compile(r"hwt_\w{16}|hawser-secret-1:|PRIVATE KEY-----")
ADDRESS = re.compile(r"(?i)(?:https?://)?(?:[\w.-]+|\[[\da-f:.]+\])(?::\d{1,5})?/?")


def encoding_of(data: bytes) -> str:
    """Return the encoding of a file: UTF-16 if it has that byte order mark, and otherwise UTF-8."""
    return "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"


def _unquote(text: str) -> str:
    return text[1:-1] if len(text) >= 2 and text[0] in "\"'" and text[-1] == text[0] else text


def clean(text: str, source: str) -> str:
    """Remove a byte order mark, comments, blank lines, and surrounding quotes and white space."""
    lines = []
    for raw in re.split(r"[\r\n]", text.lstrip("\ufeff")):
        quoted = QUOTED_LINE.fullmatch(raw.strip())
        line = quoted[1] if quoted else COMMENT.sub("", raw).strip()
        if line:
            lines.append(line)
    if any(UNDECODED.search(line) for line in lines):
        raise Invalid(
            f"{source} is not UTF-8; it may be UTF-16 that lacks a byte order mark, "
            "or that a shell has read; save it as UTF-8"
        )
    return _unquote("\n".join(lines)).strip()


def parse_token(text: str | bytes, source: str) -> str:
    """Return the token in a text, or "" if the text has none.

    ``source`` names the text in the error.
    """
    if isinstance(text, bytes):
        text = text.decode(encoding_of(text), "replace")  # a UnicodeDecodeError contains the data
    token = clean(text, source)
    if BEARER.match(token):
        raise Invalid(
            f'{source} must contain exactly one token: remove "Bearer" and everything before it'
        )
    if not TOKEN.fullmatch(token):
        raise Invalid(
            f"{source} must contain exactly one token: "
            "found spaces, several lines, a stray quote or non-ASCII characters"
        )
    return token


def parse_addresses(text: str) -> str:
    """Split addresses at commas, and drop users and passwords, which nodes do not use."""
    text = clean(text, "the address")
    items = (item.strip("\"'") for item in re.split(r"[\s,]+", text))
    addresses = [re.sub(r"^(\w+://)?.*@", r"\1", item) for item in items if item]
    may_hold_secret = "@" in text or "?" in text or SECRET.search(text)
    suspicious = (not ADDRESS.fullmatch(address) or SECRET.search(address) for address in addresses)
    if may_hold_secret and any(suspicious):
        raise Invalid(
            "invalid address (not shown, because it may contain a secret): "
            "expected http://HOST:PORT"
        )
    return ",".join(addresses)


def variable(name: str) -> str | None:
    """Return an environment variable without surrounding quotes and white space.

    A value that is the exact name of a file is returned unchanged.
    """
    value = os.environ.get(name, "")
    trimmed = value.lstrip("\ufeff").strip()
    if not re.search(r"""["']\s+[#;]""", trimmed):  # else the last quote is part of a comment
        trimmed = _unquote(trimmed)
    return (value if trimmed != value and os.path.lexists(value) else trimmed) or None


def check_path(path: str | None, what: str) -> None:
    """Raise Invalid if a path is a secret and no file name, because an OSError would quote it."""
    if path and SECRET.search(os.fspath(path)) and not os.path.lexists(path):
        raise Invalid(
            f"{what}: file not found, and the file name looks like a secret; "
            "write the secret to a file, and pass the path of that file"
        )
