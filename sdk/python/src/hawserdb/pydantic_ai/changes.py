# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records the side effects of tools and hooks on an agent run.

The changes take effect immediately, as they do without Hawser. A step records them, and a replay
reapplies them.
"""

from __future__ import annotations

import contextvars
import copy
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import CapabilityEvent, CustomEvent, ModelMessage, RunContext
from pydantic_ai.capabilities.abstract import leaf_capabilities

from . import compat
from .compat import (
    CapabilityLoadRecord,
    PendingMessage,
    RequestedCompaction,
    UnitSideEffects,
    run_queue,
)

MESSAGES = TypeAdapter(list[ModelMessage])
LOADS = TypeAdapter(list[CapabilityLoadRecord])
INSTRUCTIONS = ("system-prompt", "instruction")  # prefixes of part kinds
# Each process generates new ids, so a record stores "" for the ids of its own run.
IDS = ("run_id", "conversation_id")

_open: contextvars.ContextVar[tuple[Changes, ...]] = contextvars.ContextVar(
    "hawserdb changes", default=()
)


def stable_parts(messages: list[ModelMessage]) -> list[Any]:
    """Return the parts of messages that the model sees.

    Timestamps are omitted, because they differ in each process.
    """
    dumped = MESSAGES.dump_python(messages, mode="json")
    return [
        [message.get("instructions"), *({**part, "timestamp": None} for part in message["parts"])]
        for message in dumped
    ]


def without_instructions(messages: list[ModelMessage]) -> list[Any]:
    """Return what ``stable_parts`` returns, except instructions and system prompts.

    Those may change on replay, as a date does.
    """
    kept = (
        [part for part in parts if not part["part_kind"].startswith(INSTRUCTIONS)]
        for _, *parts in stable_parts(messages)
    )
    return [parts for parts in kept if parts]


class History:
    """A snapshot of messages, for detecting changes to them."""

    def __init__(self, ctx: RunContext[Any], messages: list[ModelMessage]) -> None:
        self._ctx, self._messages = ctx, list(messages)
        self._dumps = MESSAGES.dump_python(messages, mode="json")

    def difference(self, messages: list[ModelMessage]) -> list[Any] | None:
        """Return the new history, or None if it is unchanged.

        An unchanged message is represented by its index.
        """
        indexes = {id(message): index for index, message in enumerate(self._messages)}
        appended = set(map(id, compat.appended_messages(self._ctx)))
        entries: list[Any] = []
        for message, dump in zip(
            messages, MESSAGES.dump_python(messages, mode="json"), strict=True
        ):
            index = indexes.get(id(message))
            if index is not None and self._dumps[index] == dump:
                entries.append(index)
            else:
                dump |= {name: "" for name in IDS if dump.get(name) == getattr(self._ctx, name)}
                entries.append(
                    {"message": dump, "place": index, "appended": id(message) in appended}
                )
        return None if entries == list(range(len(self._messages))) else entries

    @staticmethod
    def restore(
        ctx: RunContext[Any], messages: list[ModelMessage], difference: list[Any] | None
    ) -> list[ModelMessage]:
        """Apply a difference to messages, and return the new history."""

        def restored(item: dict[str, Any]) -> ModelMessage:
            ids = {name: getattr(ctx, name) for name in IDS if item["message"].get(name) == ""}
            [message] = MESSAGES.validate_python([item["message"] | ids])
            index: int | None = item["place"]
            if index is not None and index < len(messages):
                compat.overwrite(messages[index], message)
                return messages[index]
            if item["appended"]:
                compat.mark_appended(ctx, message)
            return message

        if difference is None:
            return list(messages)
        # A person may have kept the result of a step whose history was longer.
        known = (item for item in difference if not isinstance(item, int) or item < len(messages))
        return [messages[item] if isinstance(item, int) else restored(item) for item in known]


class Changes:
    """Collects the caller's changes to a run from now on.

    Parallel tools do not track the history.
    """

    def __init__(self, ctx: RunContext[Any], *, with_history: bool) -> None:
        self._ctx, self._queue = ctx, run_queue(ctx)
        self._history = History(ctx, ctx.messages) if with_history else None
        self._waiting = [(pending, pending.priority) for pending in self._queue]
        self._loads, self._compaction = (
            [copy.copy(load) for load in compat.capability_loads(self._queue)],
            compat.compactions(ctx).requested,
        )
        self._effects = UnitSideEffects(execution_id="")
        self._has_ended = False
        # The value lasts for the rest of the step's task.
        _open.set((*(outer for outer in _open.get() if not outer._has_ended), self))

    def end(self) -> dict[str, Any]:
        """Return the changes as JSON."""
        self._has_ended = True
        changes: dict[str, Any] = {}
        priorities = {pending.enqueue_id: pending.priority for pending in self._queue}
        effects = UnitSideEffects(
            [item for item in self._effects.enqueued if item.enqueue_id in priorities],
            self._effects.emitted,
        )
        if effects:
            changes["effects"] = TypeAdapter(UnitSideEffects).dump_python(effects, mode="json")
        moved = [item for item, was in self._waiting if priorities.get(item.enqueue_id) != was]
        if moved:
            changes["moved"] = [
                [item.enqueue_id, stable_parts(item.messages), priorities.get(item.enqueue_id)]
                for item in moved
            ]
        queued = compat.capability_loads(self._queue)
        loads = [item for item in queued if item not in self._loads]
        if any(item not in queued for item in self._loads):
            # An unload can cancel or change an earlier record, so a replay replaces all of them.
            changes["withdrawn"], loads = LOADS.dump_python(self._loads, mode="json"), queued
        if loads:
            changes["loads"] = LOADS.dump_python(loads, mode="json")
        wanted = compat.compactions(self._ctx).requested
        if wanted is not self._compaction:
            chosen = wanted and wanted.capabilities
            indexes = [
                index
                for index, item in enumerate(_capabilities(self._ctx))
                if any(item is other for other in chosen or ())
            ]
            changes["compaction"] = wanted and [
                wanted.reason,
                wanted.focus,
                indexes,
                wanted.fallback,
            ]
        difference = self._history.difference(self._ctx.messages) if self._history else None
        if difference is not None:
            changes["history"] = difference
        return changes


async def replay(ctx: RunContext[Any], changes: dict[str, Any]) -> None:
    """Reapply recorded changes. Parallel tools may each have recorded the same change."""
    queue = run_queue(ctx)
    if "history" in changes:
        ctx.messages[:] = History.restore(ctx, ctx.messages, changes["history"])
    for enqueue_id, content, priority in changes.get("moved", ()):
        # A message that no step has queued has a new id in each process.
        same = [item for item in queue if item.enqueue_id == enqueue_id] or [
            item for item in queue if stable_parts(item.messages) == content
        ]
        if same and priority:
            queue.set_enqueue_priority(same[0].enqueue_id, priority)
        elif same:
            queue.dequeue(same[0].enqueue_id)
    for load in LOADS.validate_python(changes.get("withdrawn", [])):
        if load in compat.capability_loads(queue):
            compat.capability_loads(queue).remove(load)
    for load in LOADS.validate_python(changes.get("loads", [])):
        if load not in compat.capability_loads(queue):
            compat.capability_loads(queue).append(load)
    wanted = changes.get("compaction")
    if wanted:
        reason, focus, indexes, fallback = wanted
        chosen = tuple(item for index, item in enumerate(_capabilities(ctx)) if index in indexes)
        compat.compactions(ctx).requested = RequestedCompaction(
            reason, focus, chosen or None, fallback
        )
    elif "compaction" in changes:
        compat.compactions(ctx).requested = None
    if "effects" in changes:
        # A TypeAdapter knows only the event classes that exist when it is created.
        effects = TypeAdapter(UnitSideEffects).validate_python(changes["effects"])
        for pending in effects.enqueued:
            compat.enqueue(ctx, pending)
            note(ctx, pending)
        for event in effects.emitted:
            await compat.publish(ctx, event)


def _capabilities(ctx: RunContext[Any]) -> list[Any]:
    """Return the capabilities that a request for compaction can name.

    These are the agent's capabilities, and their copies for the run.
    """
    roots = (ctx.agent and ctx.agent.root_capability, ctx.root_capability)
    return [item for root in roots if root for item in leaf_capabilities(root)]


def collecting(ctx: RunContext[Any]) -> list[Changes]:
    """Return the changes of the run's steps that enclose the caller."""
    return [item for item in _open.get() if not item._has_ended and item._ctx.run_id == ctx.run_id]


def note(ctx: RunContext[Any], what: object) -> None:
    """Record a message or event in the enclosing steps.

    An event that asks listeners for a decision is not replayed.
    """
    for changes in collecting(ctx):
        if isinstance(what, PendingMessage):
            changes._effects.enqueued.append(what)
        elif isinstance(what, CustomEvent) or (
            isinstance(what, CapabilityEvent) and what.event_dispatch != "immediate"
        ):
            changes._effects.emitted.append(what)
