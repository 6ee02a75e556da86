# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes identifiers of frameworks, such as thread ids, as segments of agent names."""

from __future__ import annotations

import contextlib
from urllib.parse import quote, unquote

from .._base.errors import NotFound
from .._store.agent import Client

# Characters that are not escaped, in addition to letters, digits and "_.-".
PLAIN = " !$&'()*+,:;=@|~"


def segment_of(text: str) -> str:
    """Encode a text as one segment of an agent name."""
    name = quote(text, safe=PLAIN)
    return name if text.strip(".") else name.replace(".", "%2E")  # nodes reject "." and ".."


def text_of(segment: str) -> str:
    """Decode a segment."""
    return unquote(segment)


def savable(hawser: Client, name: str) -> str:
    """Return the name under which an agent is saved. TypeScript has the same rule.

    Nodes refuse a new name that ends in a space, so that space becomes %20, unless an earlier
    release has saved the agent.
    """
    if not name.endswith(" "):
        return name
    with contextlib.suppress(NotFound):
        if hawser.agent(name).show().version:
            return name
    return name[:-1] + "%20"


def is_saved_as(name: str, agent: str) -> bool:
    """Report whether ``savable`` can map a name to the name of this agent."""
    return agent == name or (name.endswith(" ") and agent == name[:-1] + "%20")
