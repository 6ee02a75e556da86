# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The tags of saves, messages and queries. The nodes check their limits."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from .errors import Invalid

# More than any valid tags; a node rejects a much larger header without naming the cause.
_MAX_BYTES = 8 << 10


def checked_tags(tags: Iterable[str]) -> tuple[str, ...]:
    """Return the distinct tags.

    Reject a string or a dict, whose iteration would yield the wrong tags.
    """
    if isinstance(tags, (str, bytes, Mapping)) or not isinstance(tags, Iterable):
        raise TypeError(f"tags must be a list of strings, such as ['user=anna'], not {tags!r}")
    found = tuple(tags)
    for tag in found:
        if not isinstance(tag, str):
            raise TypeError(f"a tag must be a string, such as 'user=anna', not {tag!r}")
        if not tag or tag.encode(errors="replace").decode() != tag:
            raise Invalid(f"tag {tag!r} is empty or is not valid Unicode")
    # Use the value of an enum member, not its name.
    found = tuple(dict.fromkeys(map(str.__str__, found)))
    size = len("".join(found).encode())
    if size > _MAX_BYTES:
        raise Invalid(
            f"the tags have {size} bytes; "
            "the limit is 16 tags per agent and 4 per query, of 117 bytes each"
        )
    return found


def recipient_tags(create: bool, tags: Iterable[str]) -> tuple[str, ...]:
    """Return the distinct tags of the agent that a message creates."""
    found = checked_tags(tags)
    if found and not create:
        raise Invalid("a message can tag only an agent that it creates; pass create=True")
    return found


def tag_filter(tags: Iterable[str] | None) -> dict[str, tuple[str, ...]]:
    """Encode tags as the query parameters of a list."""
    if tags is None:
        return {}
    wanted = checked_tags(tags)
    if not wanted:
        raise Invalid("tags is empty, which would select everything; pass a tag, or None")
    return {"tag": wanted}


@dataclass(frozen=True)
class Tagging:
    """The tags and the order with which a save replaces those of its agent."""

    tags: tuple[str, ...]
    order: int | None = None

    @classmethod
    def of(cls, tags: Iterable[str] | None, order: int | None = None) -> Tagging | None:
        """Check the arguments of a save. Return None if the save keeps the agent's tags."""
        if order is not None and (isinstance(order, bool) or not isinstance(order, int)):
            raise TypeError(
                f"order must be an integer, such as time.time_ns() // 1000, not {order!r}"
            )
        if tags is None and order is not None:
            raise Invalid("the save has an order but no tags; pass the agent's tags with the order")
        return None if tags is None else cls(checked_tags(tags), order)

    def headers(self) -> dict[str, str]:
        """Return the HTTP headers of a single save."""
        text = ", ".join(quote(tag, safe="") for tag in self.tags)
        headers = {"Hawser-Tag": text} if text else {"Hawser-Clear-Tags": "true"}
        return headers if self.order is None else {**headers, "Hawser-Order": f"{self.order:d}"}

    def fields(self) -> dict[str, Any]:
        """Return the JSON fields of one part of a multi-agent save."""
        return (
            {"tags": self.tags} if self.order is None else {"tags": self.tags, "order": self.order}
        )
