# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles the checkpoints from before a deploy has changed a node's option ``defer``.

That option selects the format of the channels that start the node. LangGraph fails on a value in
the other format, or misreads it.
"""

from __future__ import annotations

import functools

from langgraph.channels import LastValueAfterFinish, NamedBarrierValue, NamedBarrierValueAfterFinish

from ..compat import filter_saved_values
from .pending import is_deferred

DEFERRING = (LastValueAfterFinish, NamedBarrierValueAfterFinish)


def fits(trigger: object, value: object) -> bool:
    """Report whether a saved value has the format of a channel that starts a node."""
    return isinstance(trigger, DEFERRING) == is_deferred(value)


@functools.cache
def ignore_other_formats() -> None:
    """Make such channels load a value in the other format as empty.

    Reads and new input then work. ``missing_parts`` keeps a run from losing a pending node.
    """
    for kind in (*DEFERRING, NamedBarrierValue):
        filter_saved_values(kind, fits)
