# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The record of a cron, in the agent ``server/crons/ID``."""

from __future__ import annotations

from typing import Literal, NotRequired

from .._common.wire import Json
from .attribution import Attributed
from .run import RepeatableOptions, StoredCaller


class CronPayload(RepeatableOptions, total=False):
    """The options of each run of a cron, before they are merged with those of the assistant."""

    config: Json
    """The client's config for the graph."""
    context: Json
    """The client's runtime context for the graph."""


class StoredCron(StoredCaller, Attributed):
    """A schedule that starts runs. Every save also sets the fields that are not required."""

    schedule: str
    """A cron expression."""
    timezone: str | None
    """The IANA name of the schedule's time zone, or None for UTC."""
    end_time: str | None
    """The time after which no run starts, as the client has written it, or None."""
    enabled: bool
    """Whether the cron starts runs."""
    on_run_completed: Literal["delete", "keep"] | None
    """Whether the new thread of each run is temporary. None means "delete"."""
    cron_id: str
    """A UUID."""
    thread_id: str | None
    """The thread of all runs, or None if each run gets a new thread."""
    created_at: str
    """The timestamp of the creation."""
    updated_at: NotRequired[str]
    """The timestamp of the last change, or of the last scheduled run."""
    metadata: Json
    """The client's metadata, to which searches and filters apply. Each run inherits it."""
    payload: CronPayload
    """The options of each run."""
    user_id: NotRequired[object]
    """The identity of the user who has created the cron, or None."""
    assistant_id: NotRequired[str]
    """The id of the assistant that ``payload`` names."""
    graph_id: NotRequired[str]
    """The assistant's graph at the last change of ``payload``. Old records lack it."""
    has_own_assistant: NotRequired[bool]
    """Whether the cron's creator has also created its assistant."""
    next_run_date: NotRequired[str | None]
    """The timestamp of the next run, or None if the cron is disabled or has ended."""
