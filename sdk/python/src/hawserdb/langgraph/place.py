# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Where checkpoints belong, in the words of LangGraph and of Hawser."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass

from langchain_core.runnables import RunnableConfig

from .._segment import savable, segment_of, text_of
from ..client import Hawser
from ..errors import Invalid

LONGEST = 200  # bytes of one segment: an agent's name may have 512
HASHED = "sha256-"


@dataclass(frozen=True)
class Place:
    """A thread, and the graph or subgraph in it."""

    thread: str
    ns: str = ""

    def config(self, id: str) -> RunnableConfig:  # noqa: A002
        """Return a config that names a checkpoint of the place."""
        return {"configurable": {"thread_id": self.thread, "checkpoint_ns": self.ns, "checkpoint_id": id}}

    def agent(self, hawser: Hawser, prefix: str) -> str:
        """Return the name of the agent that holds the place."""
        return savable(hawser, self.path(prefix))

    def path(self, prefix: str) -> str:
        """Return the name that spells the place. The names of a thread's subgraphs are below it."""
        return "/".join([prefix, *map(_short, filter(None, (self.thread, self.ns)))])


def thread_of(id: object) -> str:  # noqa: A002
    """Return the id of a thread as text, empty for none. The number 0 names a thread."""
    return "" if id is None else str(id)


def thread_in(segment: str) -> str:
    """Return the id of the thread that a segment stands for, empty if the segment may be a hash."""
    return "" if segment.startswith(HASHED) else text_of(segment)


def many(ids: Iterable[object], what: str) -> list[str]:
    """Return ids as texts, without empty ones. A single id is refused: its letters would be taken as ids."""
    if isinstance(ids, (str, bytes)):
        raise TypeError(f"{what} is a list of ids: write [{ids!r}]")
    return [text for text in map(thread_of, ids) if text]


def place_of(config: RunnableConfig) -> Place:
    """Return the place that a config is about."""
    where = config.get("configurable", {})
    if where.get("thread_id") in (None, ""):
        raise Invalid('the config needs a thread: {"configurable": {"thread_id": "..."}}')
    return Place(str(where["thread_id"]), where.get("checkpoint_ns") or "")


def _short(text: str) -> str:
    """Return a text as a segment, or its hash if it cannot be one."""
    data = text.encode(errors="surrogatepass")
    is_whole = data.decode(errors="replace") == text
    if not is_whole or len(segment := segment_of(text)) > LONGEST:
        return HASHED + hashlib.sha256(data).hexdigest()
    return segment
