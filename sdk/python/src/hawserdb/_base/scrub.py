# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Hides secrets in error messages, by the same rules as in TypeScript, and shortens messages."""

from __future__ import annotations

import os
import re

MAX_TEXT = 16_000  # characters in a message
HIDDEN = "[hidden]"
NAME = (
    r"(?:password|passwd|passphrase|pwd|secret|token|credentials?|authorization|cookie|signature"
    r"|(?:api|access|secret|private|account|subscription)[ _-]?key)"
)
SECRET_NAME = re.compile(rf"(?i)(?:{NAME}|_key)$")
SECRETS = (  # compiled on first use, because that is slow; the first group is preserved
    r"(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)",
    r"(://[^\s/:@]*:)[^\s/]+(?=@)",
    r"(://)[^\s/:@]{16,}(?=@)",
    r"(?i)([?&](?:key|sig|code|auth)=)[^\s&'\"]+",
    r"(?i)(\b(?:bearer|basic) )(?=[a-z]*[^a-z\s]|[a-z]{16})[\w.~+/=-]{6,}",
    rf"(?i)({NAME}\\?['\"]?\s*[=:]\s*b?\\?(['\"]))(?:(?!\2).)+",
    r"(?i)((?:authorization|cookie)\s*[=:]\s*)[^\s'\"][^\n'\"]*",
    rf"(?i)((?:{NAME}|api key provided)['\"]?\s*[=:]\s*)(?!b?\\?['\"])[^\s&,;'\")}}]+",
    rf"(?i)(--[\w-]{{0,30}}{NAME}(?:['\"], ['\"]| +))[^\s'\"]+",
    rf"(?i)(\b{NAME} (?:is )?['\"]?)(?=[^\s'\"]*\d)[^\s'\"]{{8,}}",
    r"()\b(?:hwt_|[sr]k[-_]|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|hf_|whsec_|AKIA|ASIA|AIza)[\w-]{12,}",
    r"()\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*",
)


def scrub(text: str) -> str:
    """Remove the secrets in the environment, and anything that looks like a secret, from a text."""
    for name, value in os.environ.items():
        if len(value) >= 8 and SECRET_NAME.search(name) and not name.endswith("PWD"):
            text = text.replace(value, HIDDEN)
    text = text[: 2 * MAX_TEXT]
    for pattern in SECRETS:
        text = re.sub(pattern, rf"\1{HIDDEN}", text)
    return text[:MAX_TEXT]


def shorten(text: str, limit: int) -> str:
    """Return at most ``limit`` characters of a text. A shortened text ends with "…"."""
    return text if len(text) <= limit else text[: limit - 1] + "…"
