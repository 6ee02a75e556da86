# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The errors of the LangGraph checkpointer."""

from __future__ import annotations

from .._base.errors import HawserError, VersionGone


class ConcurrentRun(HawserError):
    """Another run is working on the thread, or has advanced it since this run read it.

    Nothing of this step was saved.
    """

    code = "conflict"
    advice = "Run the graph again to continue from the other run's latest checkpoint"


class CannotResume(HawserError):
    """The arguments of an interrupted run cannot be restored.

    No node has run, and the thread is listed as waiting for a person.
    """

    code = "refused"
    advice = (
        "Continue the thread with graph.invoke(None, config), "
        "and pass a new config and the original arguments"
    )


class CheckpointGone(VersionGone):
    """The checkpoint from which a run or an update should continue does not exist.

    Nothing was saved.
    """

    advice = (
        "Retention or prune() may have removed it. "
        "Choose a checkpoint from get_state_history(), or omit the checkpoint id"
    )
