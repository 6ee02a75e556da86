# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The small records in which the server keeps its timers and the state of its index."""

from __future__ import annotations

from typing import TypedDict


class StoredTimer(TypedDict):
    """The next check of a thread or a cron, in the agent ``server/due/KIND/ID``."""

    at: float
    """The time in seconds since 1970. The sweeper reads it from the order of the version."""


class StoredIndex(TypedDict, total=False):
    """The state of the index, in the agent ``server/index``."""

    filter_keys: list[str]
    """The keys of metadata that authorization filters have used. This list only grows."""
    has_checked_threads: bool
    """Whether the sweeper has searched once for old threads that were restored."""
