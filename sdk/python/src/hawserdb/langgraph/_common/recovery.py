# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recognizes the effects of an operator's restores, rollbacks, undeletes and limits."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..._base.errors import HawserError
from ..._base.version import AgentInfo
from ..._client.client import Hawser

FROM_ARCHIVE = "hawser.archive"  # the label of a restored version


def is_restored(info: AgentInfo) -> bool:
    """Report whether a restore, a rollback or an undelete has made an agent's newest version."""
    version = info.version
    return bool(
        version
        and (version.origin or FROM_ARCHIVE in version.labels or is_undeleted(info, version.number))
    )


def is_undeleted(info: AgentInfo, number: int) -> bool:
    """Report whether an agent was deleted and undeleted at a version.

    The deletion has used the next number.
    """
    return bool(info.version and info.version.number == number < info.head)


def is_expiry_paused(hawser: Hawser, prefix: str) -> bool:
    """Report whether the cluster has paused retention after a restore.

    No time to live ends during that pause.
    """
    return "paused_until" in hawser.call("GET", "retention", query={"prefix": prefix}).json()


@contextlib.contextmanager
def unless_full() -> Iterator[None]:
    """End a block without an error if a full cluster or namespace rejects one of its writes."""
    try:
        yield
    except HawserError as error:
        if error.code != "storage_full":
            raise
