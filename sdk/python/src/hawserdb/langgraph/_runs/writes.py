# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Adds a task's writes to the record of their checkpoint."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
)
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.types import INTERRUPT

from .._checkpoints.interrupts import with_question
from .._checkpoints.status import STATUS, WAITING
from .._checkpoints.thread import Change, CheckpointLog, HeldWrites
from ..compat import tasks_after
from ..place import place_of
from ..record import Record, Write
from ..values import dump
from .scope import scope_on

# The lowest max_concurrency that suffices for held writes, their checkpoint, and the reader of a
# stream.
MIN_THREADS = 3


def enqueue_writes(
    log: CheckpointLog,
    config: RunnableConfig,
    writes: Sequence[tuple[str, Any]],
    task_id: str,
    task_path: str,
    *,
    serde: SerializerProtocol,
    is_secret: bool,
) -> Change:
    """Queue a task's writes, or hold them for the next checkpoint if they end their step."""
    id = config["configurable"]["checkpoint_id"]  # noqa: A001
    place = place_of(config)
    dumped: list[Write] = []  # a retry after a conflict reuses these
    scope = scope_on(config, log)
    run = scope.run if scope else None

    def serialize() -> Sequence[Write]:
        dumped[:] = dumped or [
            Write(
                task_id,
                WRITES_IDX_MAP.get(channel, index),
                channel,
                task_path,
                dump(serde, value),
            )
            for index, (channel, value) in enumerate(writes)
        ]
        return dumped

    def apply(log: CheckpointLog, record: Record | None) -> Record | None:
        if run:
            run.decisions.save_before(log, id)
            run.check(refresh=bool(place.ns))
        if record is None and id <= log.deleted:
            return None  # saving would recreate a deleted thread
        before = record or _early_record(id, log.find(log.newest))
        after = before.add(serialize())
        if not place.ns:  # the root graph also receives the interrupts of its subgraphs
            if not (run and run.has_asked(id)) or INTERRUPT in dict(writes):
                # A sibling's answer closes no new question.
                after = replace(
                    after, labels=with_question(after.labels, writes, is_secret=is_secret)
                )
            log.status.on_change(run)
            if run and run.continues(id, task_id):
                after = replace(after, request=run.stored)
            if scope and id >= log.newest and log.status.active():
                tasks = tasks_after(scope.progress.ref(), id)
                if scope.run.is_waiting(after, task_id, [channel for channel, _ in writes], tasks):
                    log.status.stop(id, {STATUS: WAITING})
        return record if after == before else after

    change = Change(id, apply, may_be_early=True)
    has_threads = (config.get("max_concurrency") or MIN_THREADS) >= MIN_THREADS
    if (
        scope
        and scope.newest == id
        and has_threads
        and scope.progress.ends_step(task_id, (name for name, _ in writes))
    ):
        log.hold(change)
        scope.held = HeldWrites(change, serialize)
    else:
        log.enqueue(change)
    if scope:
        scope.run.decisions.on_writes(log, change, task_id, writes)
        scope.on_writes(id)
    return change


def _early_record(id: str, newest: Record | None) -> Record:  # noqa: A002
    """Return a record for writes that arrive before their checkpoint.

    It contains the values of the newest checkpoint, so that the deltas to the previous and next
    states are small.
    """
    return (
        replace(newest, id=id, parent="", checkpoint=None, writes=(), labels={})
        if newest
        else Record(id)
    )
