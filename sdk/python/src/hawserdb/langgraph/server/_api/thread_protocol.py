# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The routes of the thread protocol: a client sends commands, and subscribes to channels."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncGenerator, Iterator, Sequence

from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._access.auth import AuthFilter
from .._common.response import SSE, OpenResponse, frame
from .._common.wire import Fields, Json, checked, pick, unsupported
from .._graph.saver import is_by_id
from .._resources.admission import COMMAND, CREATE, Admission
from .._resources.backend import ApiCall
from .._resources.feed import Feed, open_seq
from .._schema.run import RunOutcome, has_failed
from .._schema.thread import StoredThread
from .._storage.events import END, END_NUMBER, GAP, LOST, SPAN, START, RunEvent, is_takeover

SEND: Fields = {"id": int, "method": str, "params": dict}
SUBSCRIBE: Fields = {
    "channels": [str],
    "namespaces": [[str]],
    "depth": range(1000),
    "since": range(2**53),
}
SHARED: Fields = pick(
    CREATE, ("config", "context", "metadata", "multitask_strategy", "strict_resume")
)
RUN_START: Fields = {
    **SHARED,
    "assistant_id": str,
    "input": object,
    "multitaskStrategy": CREATE["multitask_strategy"],
}
# The namespace is ignored, because the id alone identifies an interrupt.
ANSWER: Fields = {"interrupt_id": str, "namespace": [str], "response": object}
RESPOND: Fields = {**SHARED, **ANSWER, **pick(COMMAND, ("update", "goto")), "responses": [dict]}
CHANNELS = {
    "values",
    "updates",
    "messages",
    "tools",
    "lifecycle",
    "input",
    "checkpoints",
    "tasks",
    "custom",
}
# The protocol has no event for a gap, so a reader must name this custom channel.
GAP_NAME = "hawser.gap"
# A client watches these channels on a second connection, which it does not synchronize with its
# commands and other events. Python's client takes a replayed end for the end of the run that it is
# starting, and stops reading at an interrupt.
WATCHER = {"lifecycle", "input"}
WATCHER_DELAY = 0.25  # seconds by which the server delays those two events on that connection


async def send(call: ApiCall) -> Json:
    """Execute a command, which starts a run."""
    method, params = call.options["method"], call.options.get("params", {})
    if method == "run.start":
        options = {**checked(params, RUN_START, within="params"), "if_not_exists": "create"}
        options.setdefault("multitask_strategy", options.pop("multitaskStrategy", "enqueue"))
    elif method == "input.respond":
        options = await _answering_run(call, checked(params, RESPOND, within="params"))
    else:
        raise unsupported(f"the command {method!r}")
    admission = Admission(call.backend, call.caller, call.id("thread_id"), options)
    found = await admission.admit("thread")
    meta = {"applied_through_seq": open_seq(found.thread)}
    return {
        "type": "success",
        "id": call.options["id"],
        "result": {"run_id": found.run["run_id"]},
        "meta": meta,
    }


async def _answering_run(call: ApiCall, params: Json) -> Json:
    given = params.get("responses") or [pick(params, ANSWER)]
    answers = [checked(each, ANSWER, required=["interrupt_id"], within="params") for each in given]
    resume = {each["interrupt_id"]: each.get("response") for each in answers}
    if not is_by_id(resume):
        raise HTTPException(422, "params.interrupt_id must be the id of an interrupt")
    allowed = await call.caller.authorize("threads.read", {"thread_id": call.id("thread_id")})
    _, thread = await call.records.get_thread(call.id("thread_id"), allowed)
    graph_id = thread.get("graph_id") or thread["metadata"].get("graph_id")
    assistant_id = thread.get("assistant_id") or graph_id
    if not assistant_id:
        raise HTTPException(409, "the thread has had no run, so it does not wait for an answer")
    command = {"resume": resume, **pick(params, ("update", "goto"))}
    return {**pick(params, SHARED), "assistant_id": str(assistant_id), "command": command}


async def subscribe(call: ApiCall) -> Response:
    """Stream a thread's events after ``since``.

    By default start at its oldest open run, or else at its newest run.
    """
    thread, allowed = await call.thread()
    for channel in call.options["channels"]:
        if channel not in CHANNELS and not channel.startswith("custom:"):
            raise unsupported(f"the channel {channel!r}")
    return OpenResponse(SSE, _frames(call, thread, allowed), call.backend.drained)


async def _frames(call: ApiCall, thread: StoredThread, allowed: AuthFilter) -> AsyncGenerator[str]:
    options, translator = call.options, _Translator()
    modes = {channel.partition(":")[0] for channel in options["channels"]}
    since = options.get("since", open_seq(thread))
    yield ": subscribed\n\n"
    if "since" not in options and thread["ended"] and not thread["open"]:
        if modes == WATCHER:
            await asyncio.sleep(WATCHER_DELAY)
            _, thread = await call.records.get_thread(thread["thread_id"], allowed)
        if not thread["open"]:
            since = min(since, SPAN * thread["ended"][-1]["first_attempt"])
    feed = Feed(call, thread, allowed, lambda mode: mode in modes)
    async with contextlib.aclosing(feed.of_thread(since)) as batches:
        async for batch in batches:
            events = [
                each
                for event in batch
                for each in _selected(event, translator, options)
                if each.seq > since
            ]
            if modes == WATCHER and any(event.mode == "input.requested" for event in events):
                await asyncio.sleep(WATCHER_DELAY)
            yield "".join(map(_frame, events))


def _selected(event: RunEvent, translator: _Translator, options: Json) -> Iterator[RunEvent]:
    """Yield the events that a subscription receives for a stored event.

    A gap concerns all namespaces.
    """
    if f"custom:{GAP_NAME}" in options["channels"] and (event.mode == GAP or is_takeover(event)):
        payload = json.loads(event.text) if event.mode == GAP else {"reason": LOST}
        yield _derived(event, "custom", {"name": GAP_NAME, "payload": payload})
    yield from (each for each in translator.translate(event) if _matches(each, options))


def _matches(event: RunEvent, options: Json) -> bool:
    channel = event.mode.partition(".")[0]
    if channel == "custom" and channel not in options["channels"]:
        channel = f"custom:{json.loads(event.text).get('name', '')}"
    prefixes = options.get("namespaces")
    is_selected = not prefixes or any(
        _is_below(event.namespace, prefix, options.get("depth")) for prefix in prefixes
    )
    return is_selected and channel in options["channels"]


def _is_below(namespace: Sequence[str], prefix: list[str], depth: int | None) -> bool:
    if len(namespace) < len(prefix) or (depth is not None and len(namespace) > len(prefix) + depth):
        return False
    return all(
        wanted in (name, name.partition(":")[0])
        for wanted, name in zip(prefix, namespace, strict=False)
    )


def _frame(event: RunEvent) -> str:
    # JavaScript's client reads the run's id from an event id of this form.
    event_id = ":".join(("synth", event.run_id, str(event.seq), event.mode, *event.namespace))
    params = {"namespace": event.namespace, "timestamp": event.millis}
    if event.node:
        params["node"] = event.node
    envelope = json.dumps(
        {
            "type": "event",
            "event_id": event_id,
            "seq": event.seq,
            "method": event.mode,
            "params": params,
        }
    )
    # The data is already JSON, so it is inserted before the two closing braces.
    return frame(event.mode, envelope[:-2] + ', "data": ' + event.text + "}}", event.seq)


def _derived(event: RunEvent, mode: str, data: object, offset: int = 0) -> RunEvent:
    return event._replace(mode=mode, text=json.dumps(data), seq=event.seq + offset)


class _Translator:
    """Converts the starts and ends of runs to events of the protocol.

    It also retracts the partial messages of a failed attempt.
    """

    def __init__(self) -> None:
        self._run_id = ""
        self._values: dict[tuple[str, ...], str] = {}
        # The ids of the messages since the last values, by namespace.
        self._partial: dict[tuple[str, ...], list[str]] = {}

    def translate(self, event: RunEvent) -> Iterator[RunEvent]:
        """Yield the events that replace a stored event."""
        namespace = tuple(event.namespace)
        if event.mode == START:
            is_same_run = event.run_id == self._run_id
            yield from self._retract(event) if is_same_run else self._start(event)
            self._run_id = event.run_id
            self._values = {}
            self._partial = {}
        elif event.mode == END:
            yield from self._end(event)
        elif event.mode == "values":
            if event.seq % SPAN == END_NUMBER - 1:  # the final state, in place of lost events
                yield from self._retract(event._replace(seq=event.seq - 1))
                self._partial = {}
            self._values[namespace] = event.text
            self._partial[namespace] = []
            yield event
        elif event.protocol == "thread":
            starts_message = event.mode == "messages" and '"message-start"' in event.text
            key = json.loads(event.text).get("id") if starts_message else None
            if key:
                self._partial.setdefault(namespace, []).append(key)
            yield event

    def _start(self, event: RunEvent) -> Iterator[RunEvent]:
        start = json.loads(event.text)
        yield _derived(event, "lifecycle", {"event": "running", "graph_name": start["graph_id"]})
        if start["answers"]:
            yield _derived(event, "input.answered", {"interrupt_ids": start["answers"]})

    def _retract(self, event: RunEvent) -> Iterator[RunEvent]:
        """Add the partial messages to the state, without text.

        A client removes them when the next state lacks them.
        """
        for namespace, ids in self._partial.items():
            values = json.loads(self._values.get(namespace, "null")) if ids else None
            if isinstance(values, dict) and isinstance(values.get("messages"), list):
                values["messages"] += [{"type": "ai", "id": key, "content": ""} for key in ids]
                yield _derived(event._replace(namespace=namespace), "values", values)

    def _end(self, event: RunEvent) -> Iterator[RunEvent]:
        outcome: RunOutcome = json.loads(event.text)
        if outcome["status"] != "success":
            # Otherwise a page would keep the partial messages below all later messages.
            retractions = list(self._retract(event._replace(seq=event.seq - 2)))
            yield from retractions
            for each in retractions:
                yield each._replace(seq=event.seq - 1, text=self._values[tuple(each.namespace)])
        interrupts = outcome.get("interrupts", [])
        for offset, interrupt in enumerate(interrupts):
            # JavaScript's client reads "payload", and Python's client reads "value".
            value = interrupt["value"]
            question = {"interrupt_id": interrupt["id"], "payload": value, "value": value}
            yield _derived(event, "input.requested", question, offset)
        data = {"event": "interrupted" if outcome.get("is_paused") else "completed"}
        if has_failed(outcome):
            data = {"event": "failed", "error": outcome["error"]["message"]}
        yield _derived(event, "lifecycle", data, len(interrupts))
