# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What tools and hooks change in a run of an agent, beside their result.

The changes take effect at once, as without Hawser. A step records them, and a replay makes them again.
"""

from __future__ import annotations

import contextvars
import functools
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import CapabilityEvent, CustomEvent, ModelMessage, RunContext
from pydantic_ai._compaction_requests import RequestedCompaction
from pydantic_ai._enqueue import CapabilityLoadRecord, PendingMessage, UnitSideEffects, run_queue
from pydantic_ai.capabilities.abstract import leaf_capabilities

MESSAGES = TypeAdapter(list[ModelMessage])
LOADS = TypeAdapter(list[CapabilityLoadRecord])
INSTRUCTIONS = ("system-prompt", "instruction")  # prefixes of the kinds of parts
IDS = ("run_id", "conversation_id")  # each process makes new ones, so a record has "" for those of its run

_open: contextvars.ContextVar[tuple[Changes, ...]] = contextvars.ContextVar("hawserdb changes", default=())


def steady(messages: list[ModelMessage]) -> list[Any]:
    """Return what the model sees of messages, without times, which are new in each process."""
    found = MESSAGES.dump_python(messages, mode="json")
    return [[message.get("instructions"), *({**part, "timestamp": None} for part in message["parts"])] for message in found]


def without_instructions(messages: list[ModelMessage]) -> list[Any]:
    """Return what ``steady`` returns, except instructions and system prompts. Those may change on replay, as a date does."""
    kept = ([part for part in parts if not part["part_kind"].startswith(INSTRUCTIONS)] for _, *parts in steady(messages))
    return [parts for parts in kept if parts]


class History:
    """Messages as they were, to tell what has changed in them."""

    def __init__(self, ctx: RunContext[Any], messages: list[ModelMessage]) -> None:
        self._ctx, self._messages = ctx, list(messages)
        self._dumps = MESSAGES.dump_python(messages, mode="json")

    def difference(self, messages: list[ModelMessage]) -> list[Any] | None:
        """Return the new history, or None if it is the old one. A message that has stayed as it was is only a number."""
        places = {id(message): place for place, message in enumerate(self._messages)}
        appended = set(map(id, self._ctx._appended_messages.messages or ()))
        found: list[Any] = []
        for message, dump in zip(messages, MESSAGES.dump_python(messages, mode="json"), strict=True):
            place = places.get(id(message))
            if place is not None and self._dumps[place] == dump:
                found.append(place)
            else:
                dump |= {name: "" for name in IDS if dump.get(name) == getattr(self._ctx, name)}
                found.append({"message": dump, "place": place, "appended": id(message) in appended})
        return None if found == list(range(len(self._messages))) else found

    @staticmethod
    def restore(ctx: RunContext[Any], messages: list[ModelMessage], difference: list[Any] | None) -> list[ModelMessage]:
        """Return the history that a difference makes of messages."""

        def restored(one: dict[str, Any]) -> ModelMessage:
            ids = {name: getattr(ctx, name) for name in IDS if one["message"].get(name) == ""}
            [message] = MESSAGES.validate_python([one["message"] | ids])
            place: int | None = one["place"]
            if place is not None and place < len(messages):
                vars(messages[place]).update(vars(message))
                return messages[place]
            if one["appended"]:
                ctx._appended_messages.start(ctx.messages).append(message)
            return message

        if difference is None:
            return list(messages)
        # A person may have kept the result of a step whose history was longer.
        known = (one for one in difference if not isinstance(one, int) or one < len(messages))
        return [messages[one] if isinstance(one, int) else restored(one) for one in known]


class Changes:
    """Notes what the caller changes in a run from now on. Tools that run beside each other leave the history alone."""

    def __init__(self, ctx: RunContext[Any], *, with_history: bool) -> None:
        self._ctx, self._queue = ctx, run_queue(ctx)
        self._history = History(ctx, ctx.messages) if with_history else None
        self._waiting = [(pending, pending.priority) for pending in self._queue]
        self._loads, self._compaction = list(self._queue._capability_loads), _compactions(ctx).requested
        self._effects = UnitSideEffects(execution_id="")
        self._has_ended = False
        _open.set((*(outer for outer in _open.get() if not outer._has_ended), self))  # for the rest of the step's task

    def end(self) -> dict[str, Any]:
        """Return the changes as JSON."""
        self._has_ended = True
        found: dict[str, Any] = {}
        priorities = {pending.enqueue_id: pending.priority for pending in self._queue}
        effects = UnitSideEffects([one for one in self._effects.enqueued if one.enqueue_id in priorities], self._effects.emitted)
        if effects:
            found["effects"] = TypeAdapter(UnitSideEffects).dump_python(effects, mode="json")
        if moved := [one for one, was in self._waiting if priorities.get(one.enqueue_id) != was]:
            found["moved"] = [[one.enqueue_id, steady(one.messages), priorities.get(one.enqueue_id)] for one in moved]
        if loads := [one for one in self._queue._capability_loads if one not in self._loads]:
            found["loads"] = LOADS.dump_python(loads, mode="json")
        if (wanted := _compactions(self._ctx).requested) is not self._compaction:
            chosen = wanted and wanted.capabilities
            places = [place for place, one in enumerate(_capabilities(self._ctx)) if any(one is other for other in chosen or ())]
            found["compaction"] = wanted and [wanted.reason, wanted.focus, places, wanted.fallback]
        if self._history and (difference := self._history.difference(self._ctx.messages)) is not None:
            found["history"] = difference
        return found


async def replay(ctx: RunContext[Any], changes: dict[str, Any]) -> None:
    """Make recorded changes again. Parallel tools may each have noted the same change."""
    queue = run_queue(ctx)
    if "history" in changes:
        ctx.messages[:] = History.restore(ctx, ctx.messages, changes["history"])
    for enqueue_id, content, priority in changes.get("moved", ()):
        # A message that no step has queued has a new id in each process.
        same = [one for one in queue if one.enqueue_id == enqueue_id] or [one for one in queue if steady(one.messages) == content]
        if same and priority:
            queue.set_enqueue_priority(same[0].enqueue_id, priority)
        elif same:
            queue.dequeue(same[0].enqueue_id)
    for load in LOADS.validate_python(changes.get("loads", [])):
        if load not in queue._capability_loads:
            queue._capability_loads.append(load)
    if wanted := changes.get("compaction"):
        reason, focus, places, fallback = wanted
        chosen = tuple(one for place, one in enumerate(_capabilities(ctx)) if place in places)
        _compactions(ctx).requested = RequestedCompaction(reason, focus, chosen or None, fallback)
    elif "compaction" in changes:
        _compactions(ctx).requested = None
    if "effects" in changes:  # an adapter knows only the classes of events that exist when it is made
        effects = TypeAdapter(UnitSideEffects).validate_python(changes["effects"])
        for pending in effects.enqueued:
            order = ctx._tool_call_order()
            queue.append_in_call_order(pending, order) if order else queue.append(pending)
            _note(ctx, pending)
        for event in effects.emitted:
            await ctx._publish_event(event)


def _compactions(ctx: RunContext[Any]) -> Any:
    return ctx._compaction_requests


def _capabilities(ctx: RunContext[Any]) -> list[Any]:
    """Return the capabilities that a request for compaction can name: those of the agent, and their copies for the run."""
    roots = (ctx.agent and ctx.agent.root_capability, ctx.root_capability)
    return [one for root in roots if root for one in leaf_capabilities(root)]


def _note(ctx: RunContext[Any], what: object) -> None:
    """Tell the steps around the caller of a message or an event. An event that asks listeners to decide is not replayed."""
    for changes in (one for one in _open.get() if not one._has_ended and one._ctx.run_id == ctx.run_id):
        if isinstance(what, PendingMessage):
            changes._effects.enqueued.append(what)
        elif isinstance(what, CustomEvent) or (isinstance(what, CapabilityEvent) and what.event_dispatch != "immediate"):
            changes._effects.emitted.append(what)


@functools.cache
def watch_contexts() -> None:
    """Have all contexts tell what they queue and emit. Pydantic AI's own way for that forbids the other changes."""
    queue, publish = RunContext._queue_pending, RunContext._publish_event

    def queued(ctx: RunContext[Any], pending: PendingMessage, *, stacklevel: int = 2, **more: Any) -> None:
        queue(ctx, pending, stacklevel=stacklevel + 1, **more)
        _note(ctx, pending)

    async def published(ctx: RunContext[Any], event: Any, **more: Any) -> None:
        _note(ctx, event)
        await publish(ctx, event, **more)

    RunContext._queue_pending, RunContext._publish_event = queued, published  # type: ignore[method-assign,assignment]
