# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Maps LangGraph's threads and subgraphs to the names of Hawser agents."""

from __future__ import annotations

import functools
import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from langchain_core.runnables import RunnableConfig

from .._adapters.segment import is_saved_as, savable, segment_of, text_of
from .._base.errors import Invalid
from .._client.client import Hawser

MAX_SEGMENT = 200  # bytes per segment; an agent name may have 512
HASHED = "sha256-"


@dataclass(frozen=True)
class Place:
    """A thread, and the namespace of a graph or subgraph in it."""

    thread: str
    ns: str = ""

    def config(self, id: str) -> RunnableConfig:  # noqa: A002
        """Return a config that names a checkpoint of the place."""
        return {
            "configurable": {
                "thread_id": self.thread,
                "checkpoint_ns": self.ns,
                "checkpoint_id": id,
            }
        }

    def agent(self, hawser: Hawser, prefix: str) -> str:
        """Return the name of the agent that holds the place."""
        return savable(hawser, self.path(prefix))

    def path(self, prefix: str) -> str:
        """Return the agent name that encodes the place.

        The names of a thread's subgraphs are below the thread's name.
        """
        return "/".join([prefix, *map(_short, filter(None, (self.thread, self.ns)))])

    def resolve(self, hint: Place) -> Place:
        """Replace each hash in this place with the id from ``hint``, if that id has the hash.

        A state may have been copied from another agent, so the ids in it are only a hint.
        """
        return Place(_resolve(self.thread, hint.thread), _resolve(self.ns, hint.ns))

    def own_metadata(self, metadata: Any) -> Any:
        """Return checkpoint metadata whose ``thread_id``, if it has one, names this thread."""
        is_foreign = "thread_id" in metadata and thread_of(metadata["thread_id"]) != self.thread
        return {**metadata, "thread_id": self.thread} if is_foreign else metadata


def place_at(prefix: str, name: str) -> Place | None:
    """Return the place that an agent stores, or None if no thread id maps to the agent's name.

    A hashed id is returned as its hash, which maps to the same agent.
    """
    place = Place(*map(text_of, name[len(prefix) + 1 :].split("/", 1)))
    return place if place.thread and is_saved_as(place.path(prefix), name) else None


def _resolve(text: str, hint: str) -> str:
    return hint if text.startswith(HASHED) and _short(hint) == text else text


def thread_of(id: object) -> str:  # noqa: A002
    """Return a thread id as a string, or "" for None. The number 0 is a valid id."""
    return "" if id is None else str(id)


def many(ids: Iterable[object], what: str) -> list[str]:
    """Return the non-empty ids as strings.

    Reject a single string, whose characters would be treated as ids.
    """
    if isinstance(ids, (str, bytes)):
        raise TypeError(f"{what} must be a list of ids: write [{ids!r}]")
    return [text for text in map(thread_of, ids) if text]


def place_of(config: RunnableConfig) -> Place:
    """Return the place that a config refers to."""
    where = config.get("configurable", {})
    if where.get("thread_id") in (None, ""):
        raise Invalid('the config requires a thread id: {"configurable": {"thread_id": "..."}}')
    return Place(str(where["thread_id"]), where.get("checkpoint_ns") or "")


@functools.lru_cache(maxsize=256)  # every save needs the segments of its place
def _short(text: str) -> str:
    """Encode a text as a segment, or as its hash if it is too long or has a lone surrogate."""
    data = text.encode(errors="surrogatepass")
    is_whole = data.decode(errors="replace") == text
    if not is_whole or len(segment := segment_of(text)) > MAX_SEGMENT:
        return HASHED + hashlib.sha256(data).hexdigest()
    return segment
