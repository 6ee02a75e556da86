# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The descriptions of agents and versions that nodes return."""

from __future__ import annotations

import datetime
import functools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, unquote

FINISHED = "hawser.finished"  # the label that marks an agent's final version, in all languages
# The label of a version that a transaction created. Its value is the newest version that no
# transaction created.
LAST_SAVE = "hawser.last-save"
_PLAIN_LABEL = re.compile(r"[A-Za-z0-9_.~-]*=[A-Za-z0-9_.~-]*")  # a label that needs no escaping


def moment(text: str) -> datetime.datetime:
    """Parse a node's timestamp, truncated to microseconds."""
    return datetime.datetime.fromisoformat(text)


def header_of(labels: Mapping[str, str] | None) -> dict[str, str]:
    """Encode labels as an HTTP header."""
    if not labels:
        return {}
    for key, value in labels.items():
        if not isinstance(key, str) or not isinstance(value, str):
            raise TypeError(f"label {key!r} is {value!r}: label names and values must be strings")
    return {"Hawser-Label": ", ".join(map(_label_text, labels, labels.values(), strict=True))}


def filter_of(labels: Mapping[str, str] | None) -> dict[str, list[str]]:
    """Encode labels as the query parameters of a filter.

    Only a key with "=" needs the encoded form.
    """
    query: dict[str, list[str]] = {}
    for key, value in (labels or {}).items():
        if "=" in f"{key}":
            query.setdefault("encoded_label", []).append(_label_text(f"{key}", f"{value}"))
        else:
            query.setdefault("label", []).append(f"{key}={value}")
    return query


@functools.lru_cache(256)  # most saves repeat the labels of earlier ones
def _label_text(key: str, value: str) -> str:
    text = key + "=" + value  # an f-string would format a member of a str enum as its name
    if _PLAIN_LABEL.fullmatch(text):  # quote is slow
        return text
    return f"{quote(key, safe='')}={quote(value, safe='')}"


@dataclass(frozen=True)
class Version:
    """The metadata of one saved state of an agent."""

    agent: str
    number: int
    size: int
    """The size of the state in bytes."""
    stored_size: int
    """The bytes that the cluster stored for this version, which cover only the changes."""
    sha256: str
    parent: int
    """The previous version, or 0 for none."""
    created_at: datetime.datetime
    labels: Mapping[str, str]
    instance: str
    """The process that saved it."""
    content_type: str
    schema: str
    pinned: bool
    state: str
    """``"live"``, ``"gone"`` or ``"bad"``."""
    origin: tuple[str, int] | None
    """The agent and version whose content a fork or a rollback copied."""
    txn: str = ""
    """The transaction that created the version, or ""."""
    tags: tuple[str, ...] = ()
    """The agent's tags as of this version, sorted."""
    order: int | None = None
    """The order that was saved with the tags, if any."""
    resumes: int = 0
    """After a rollback to a cut, the version from which the agent continues."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> Version:
        """Parse a version from a node's response."""
        origin = found.get("origin")
        return cls(
            agent=found["agent"],
            number=found["version"],
            size=found["size"],
            stored_size=found["stored_size"],
            sha256=found["sha256"],
            parent=found["parent"],
            created_at=moment(found["created_at"]),
            labels=found["labels"],
            instance=found["instance"],
            content_type=found["content_type"],
            schema=found["schema"],
            pinned=found["pinned"],
            state=found["state"],
            origin=(origin["agent"], origin["version"]) if origin else None,
            txn=found.get("txn", ""),
            tags=tuple(found.get("tags", ())),
            order=found.get("order"),
            resumes=found.get("resumes", 0),
        )


def labels_in(header: str) -> dict[str, str]:
    """Return the labels in a response's header ``Hawser-Label``."""
    pairs = (text.strip().partition("=") for text in header.split(",") if text)
    return {unquote(key): unquote(value) for key, _, value in pairs}


def is_finished(version: Version) -> bool:
    """Report whether a version marks its agent as done. A fork or a plain rollback does not."""
    return FINISHED in version.labels and (version.origin is None or version.resumes != 0)


@dataclass(frozen=True)
class Change:
    """One difference between two JSON states."""

    kind: str
    """``"added"``, ``"removed"`` or ``"changed"``."""
    path: str
    """The location, as a JSON Pointer such as ``/notes/ropes``."""
    old: str
    """The previous value as shortened JSON, or "" if there was none."""
    new: str
    old_path: str = field(default="", repr=False, compare=False)
    """The location in the old state, if it differs from ``path``."""
    shortened: bool = field(default=False, repr=False, compare=False)
    """Whether ``old`` or ``new`` is only a part of its value."""
    edits: Sequence[tuple[str, str, str, str]] = field(default=(), repr=False, compare=False)
    """The changed passages of a long string: ``(before, old, new, after)``."""


@dataclass(frozen=True)
class Diff:
    """The differences between two versions."""

    changes: Sequence[Change]
    """The changes, if the states are JSON."""
    ranges: Sequence[tuple[int, int, int, int]]
    """For other states: the start and end of each changed byte range, in the old and new state."""
    truncated: bool
    """Whether there may be more differences than are listed."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> Diff:
        """Parse a diff from a node's response."""
        changes = [
            Change(
                c["change"],
                c["path"],
                c.get("old", ""),
                c.get("new", ""),
                c.get("old_path", ""),
                c.get("shortened", False),
                tuple((e["before"], e["old"], e["new"], e["after"]) for e in c.get("edits", ())),
            )
            for c in found["changes"]
        ]
        ranges = [
            (r["old_start"], r["old_end"], r["new_start"], r["new_end"]) for r in found["ranges"]
        ]
        return cls(changes, ranges, found["truncated"])


@dataclass(frozen=True)
class AgentInfo:
    """The description of an agent."""

    name: str
    head: int
    """The last number that was used.

    A delete uses a number too, so ``version.number`` can be lower.
    """
    versions: int
    stored_size: int
    created_at: datetime.datetime
    owner: str
    """The instance that owns the agent, or ""."""
    version: Version | None
    """The newest version, or None for a deleted agent."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> AgentInfo:
        """Parse an agent from a node's response."""
        head = found.get("version")
        return cls(
            name=found["agent"],
            head=found["head"],
            versions=found["versions"],
            stored_size=found["stored_size"],
            created_at=moment(found["created_at"]),
            owner=found["owner"],
            version=Version.of(head) if head else None,
        )
