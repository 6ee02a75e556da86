# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What nodes say about agents and their versions."""

from __future__ import annotations

import datetime
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

FINISHED = "hawser.finished"  # the label by which all languages know an agent's last version
LAST_SAVE = "hawser.last-save"  # the label of a version that a transaction made: the newest version that none made


def moment(text: str) -> datetime.datetime:
    """Return a time as nodes write it. Python keeps microseconds of it."""
    text = re.sub(r"(\.\d{1,6})\d*", lambda part: part[1].ljust(7, "0"), text.replace("Z", "+00:00"))
    return datetime.datetime.fromisoformat(text)


def header_of(labels: Mapping[str, str] | None) -> dict[str, str]:
    """Return labels as a header."""
    if not labels:
        return {}
    for key, value in labels.items():
        if not isinstance(key, str) or not isinstance(value, str):
            raise TypeError(f"label {key!r} is {value!r}: names and values of labels are strings")
    return {"Hawser-Label": ", ".join(f"{quote(k, safe='')}={quote(v, safe='')}" for k, v in labels.items())}


@dataclass(frozen=True)
class Version:
    """One saved state of an agent, without the state itself."""

    agent: str
    number: int
    size: int
    """Bytes of the state."""
    stored_size: int
    """Bytes that the cluster stored for it: what changed."""
    sha256: str
    parent: int
    """The version that it followed, 0 for none."""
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
    """The agent and version whose content a fork or a rollback repeats."""
    txn: str = ""
    """The transaction that made it, empty for none."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> Version:
        """Return the version in a node's answer."""
        origin = found.get("origin")
        return cls(
            agent=found["agent"], number=found["version"], size=found["size"], stored_size=found["stored_size"],
            sha256=found["sha256"], parent=found["parent"], created_at=moment(found["created_at"]), labels=found["labels"],
            instance=found["instance"], content_type=found["content_type"], schema=found["schema"], pinned=found["pinned"],
            state=found["state"], origin=(origin["agent"], origin["version"]) if origin else None, txn=found.get("txn", ""),
        )  # fmt: skip


@dataclass(frozen=True)
class Change:
    """One difference between two states of JSON."""

    kind: str
    """``"added"``, ``"removed"`` or ``"changed"``."""
    path: str
    """Where, as a JSON Pointer such as ``/notes/ropes``."""
    old: str
    """What was there, as JSON, shortened; empty for nothing."""
    new: str


@dataclass(frozen=True)
class Diff:
    """What differs between two versions."""

    changes: Sequence[Change]
    """For states of JSON."""
    ranges: Sequence[tuple[int, int, int, int]]
    """For others: begin and end of the bytes in the old state, and in the new one."""
    truncated: bool
    """Whether more may differ."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> Diff:
        """Return the difference in a node's answer."""
        changes = [Change(c["change"], c["path"], c.get("old", ""), c.get("new", "")) for c in found["changes"]]
        ranges = [(r["old_start"], r["old_end"], r["new_start"], r["new_end"]) for r in found["ranges"]]
        return cls(changes, ranges, found["truncated"])


@dataclass(frozen=True)
class AgentInfo:
    """An agent in a list."""

    name: str
    head: int
    """The last number that was used. A delete uses a number too, so ``version.number`` can be lower."""
    versions: int
    stored_size: int
    created_at: datetime.datetime
    owner: str
    """The instance that owns it, empty for none."""
    version: Version | None
    """Its newest version, None for a deleted agent."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> AgentInfo:
        """Return the agent in a node's answer."""
        head = found.get("version")
        return cls(
            name=found["agent"], head=found["head"], versions=found["versions"], stored_size=found["stored_size"],
            created_at=moment(found["created_at"]), owner=found["owner"], version=Version.of(head) if head else None,
        )  # fmt: skip
