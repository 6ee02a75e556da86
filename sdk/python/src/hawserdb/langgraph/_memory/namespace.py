# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores the items of one namespace of the store as the state of one agent.

An item has ``value``, ``created_at`` and ``updated_at``, as in TypeScript. It may also have
``vectors``, and ``ttl`` in minutes with ``expires`` in seconds since 1970.
"""

from __future__ import annotations

import functools
import json
import math
import threading
from collections.abc import Callable, Collection, Mapping
from typing import Any

from ..._base.errors import Conflict, HawserError, NotFound
from ..._client.client import Hawser
from ..._codec.state import JSON
from ..._store.agent import Unchanged
from .._checkpoints.thread import MAX_CONFLICTS
from .._common.recovery import is_expiry_paused

EXPIRES = "expires"  # the label with the time at which the first item expires
REMOVAL = {"hawser.removal": "true"}  # full storage accepts a smaller state with this label
SLACK = 1.01  # a refresh adds slightly more than the TTL, so that most reads need no save

Stored = dict[str, Any]
# Returns the cluster's time in seconds since 1970. It may make a request, so it is called only for
# items that have a TTL.
Clock = Callable[[], float]


def is_expired(item: Stored, now: Clock) -> bool:
    """Report whether an item has expired."""
    return "expires" in item and item["expires"] <= now()


def is_stale(item: Stored, now: Clock) -> bool:
    """Report whether an item has less than its TTL left."""
    return "ttl" in item and item["expires"] < now() + 60 * item["ttl"]


def may_have_expired(labels: Mapping[str, str], now: Clock) -> bool:
    """Report whether the version with these labels may have expired items."""
    if EXPIRES not in labels:
        return True
    first = float(labels[EXPIRES])
    return first < math.inf and first <= now()


class NamespaceItems:
    """Reads and changes the items of a namespace, safely with concurrent writers.

    Each save stores ``labels``.
    """

    def __init__(
        self, hawser: Hawser, name: str, clock: Clock, timestamp: Callable[[], str]
    ) -> None:
        self._hawser, self._clock, self._timestamp = hawser, clock, timestamp
        self._agent = hawser.agent(name)
        self._agent._saves_often = True
        self.size = 0
        """The size of the items in bytes."""
        self._items: dict[str, Stored] = {}  # the items of the handle's current version
        self._lock = threading.RLock()

    def read(self) -> dict[str, Stored]:
        """Return all items by key. The caller must not modify them."""
        with self._lock:
            try:
                self._items, self.size = self._agent._load(
                    lambda s, _: (json.loads(s), len(s)), unless=self._agent.head
                )
            except Unchanged:
                pass
            except NotFound:
                self._items = {}
            return self._items

    def write(self, new: Mapping[str, Stored | None], labels: Mapping[str, str]) -> None:
        """Store items and add their timestamps. A value of None removes the item."""
        is_paused = functools.cache(lambda: is_expiry_paused(self._hawser, self._agent.name))

        def edit(items: dict[str, Stored]) -> int:
            now, timestamp = functools.cache(self._clock), self._timestamp()
            count = sum(item is not None or key in items for key, item in new.items())
            for key, item in new.items():
                old = items.pop(key, None)  # the newest items come last, which keeps deltas small
                if item is not None:
                    expiry = {"expires": now() + 60 * item["ttl"]} if "ttl" in item else {}
                    if old and (not is_expired(old, now) or is_paused()):
                        created = old["created_at"]
                    else:
                        created = timestamp
                    items[key] = {**item, **expiry, "created_at": created, "updated_at": timestamp}
            return count

        self._change(edit, labels)

    def refresh(self, keys: Collection[str], labels: Mapping[str, str]) -> None:
        """Restart the TTL of items."""

        def edit(items: dict[str, Stored]) -> int:
            now = functools.cache(self._clock)
            stale = [key for key in keys if is_stale(items.get(key, {}), now)]
            items.update(
                {
                    key: {**items[key], "expires": now() + 60 * items[key]["ttl"] * SLACK}
                    for key in stale
                }
            )
            return len(stale)

        self._change(edit, labels)

    def sweep(self, now: Clock, labels: Mapping[str, str]) -> int:
        """Remove the expired items, and return their number."""
        return self._change(
            lambda items: len(
                [items.pop(key) for key in list(items) if is_expired(items[key], now)]
            ),
            labels,
        )

    def _change(self, edit: Callable[[dict[str, Stored]], int], labels: Mapping[str, str]) -> int:
        """Apply ``edit`` to the newest items, and save them.

        Return the number of changes that ``edit`` reports.
        """
        with self._lock:
            for attempt in range(1, MAX_CONFLICTS + 1):
                items = dict(self.read())
                changed = edit(items)
                if not changed:
                    break
                try:
                    if items:
                        first = min(item.get("expires", math.inf) for item in items.values())
                        data = json.dumps(items, ensure_ascii=False, separators=(",", ":")).encode(
                            errors="backslashreplace"
                        )
                        removal = REMOVAL if len(items) < len(self._items) else {}
                        self.size = self._agent._save_encoded(
                            data, JSON, labels={**labels, **removal, EXPIRES: str(first)}
                        ).size
                    elif self._agent.head:
                        self._agent.delete()
                except HawserError as error:
                    is_restored = error.code == "wrong_generation"
                    is_stale = is_restored or isinstance(error, (Conflict, NotFound))
                    if attempt == MAX_CONFLICTS or not is_stale:
                        raise
                    if is_restored:
                        # The next read loads the items, even if their version has the same number.
                        self._agent.head = 0
                else:
                    self._items = items
                    break
            return changed
