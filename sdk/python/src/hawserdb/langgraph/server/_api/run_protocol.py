# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The routes of the run protocol, in which a client creates a run, and then streams it or waits for it."""

from __future__ import annotations

import contextlib
import functools
import json
import re
from collections.abc import AsyncGenerator

from starlette.exceptions import HTTPException
from starlette.responses import Response

from .._common.response import JSON, SSE, OpenResponse, frame, json_response
from .._common.wire import Fields, Json, checked, encode, id_of, listed
from .._resources import runs as _runs
from .._resources import state as _state
from .._resources.admission import CREATE, MODES, Admission, Admitted
from .._resources.backend import Call
from .._resources.feed import Feed, final_values, open_seq, with_interrupts
from .._storage.events import END, GAP, START, UNTRACKED, Event, gap, is_takeover
from .._worker.run_parts import COMMAND

ATTACHED: Fields = {**CREATE, "on_disconnect": {"cancel", "continue"}}
JOIN: Fields = {"cancel_on_disconnect": bool}
# The React hook sends checkpoint_id as a hint that earlier events are needless. The protocol permits a complete replay.
JOIN_STREAM: Fields = {**JOIN, "stream_mode": [MODES], "checkpoint_id": str}
JOIN_THREAD: Fields = {
    name: [{"run_modes", "lifecycle", "state_update"}] for name in ("stream_mode", "stream_modes")
}
CANCEL: Fields = {**_runs.ACTION, "wait": bool, "reason": {"taken"}}
BATCHED: Fields = {**CREATE, "thread_id": str, "on_disconnect": {"continue"}}
MAX_BATCH = 100  # runs


def _path(run: Json) -> str:
    return f"/threads/{run['thread_id']}/runs/{run['run_id']}"


async def _admit(call: Call, *, reads: bool = True) -> Admitted:
    thread_id = call.id("thread_id") if call.request.path_params else None
    return await Admission(call.backend, call.caller, thread_id, call.options).admit(reads=reads)


async def _join(call: Call) -> Admitted:
    found = Admitted(*await _runs.load(call))
    if call.options.get("cancel_on_disconnect"):
        value = {"thread_id": call.id("thread_id"), "action": "interrupt", "metadata": {}}
        await call.records.get(
            "threads", call.id("thread_id"), await call.caller.authorize("threads.update", value)
        )
    return found


def _last_seq(call: Call) -> int | None:
    if not (text := call.request.headers.get("last-event-id")):
        return None
    if text in ("-", "-1"):  # clients request all events with these ids
        return 0
    if not text.isdecimal() or len(text) > 20:
        raise HTTPException(422, "Last-Event-ID must be the id of an event from this server")
    return int(text)


def _respond(call: Call, found: Admitted, media_type: str, texts: AsyncGenerator[str]) -> Response:
    """Return a response whose headers name the run, and the route at which the client reconnects."""
    run, path = found.run, _path(found.run)
    cancels = (
        call.options.get("cancel_on_disconnect") or call.options.get("on_disconnect") == "cancel"
    )
    query = ["cancel_on_disconnect=1"] if cancels else []
    if call.request.method == "GET":
        query += [f"stream_mode={mode}" for mode in call.options.get("stream_mode", ())]
    location = f"{path}/{'stream' if media_type == SSE else 'join'}?{'&'.join(query)}".removesuffix(
        "?"
    )
    cancel_run = (
        functools.partial(
            _runs.cancel, call.records, run["thread_id"], run["run_id"], found.allowed
        )
        if cancels
        else None
    )
    return OpenResponse(
        media_type,
        texts,
        call.backend.drained,
        {"Content-Location": path, "Location": location},
        cancel_run,
    )


def _frame(event: Event) -> str:
    if event.mode == END:
        error = json.loads(event.text).get("error")
        return frame("error", json.dumps(error), event.seq) if error else ""
    if event.mode in (START, UNTRACKED) or (
        event.protocol != "run" and (event.mode != "values" or event.namespace)
    ):
        return ""
    return frame(
        "|".join((event.mode.removesuffix("-tuple"), *event.namespace)), event.text, event.seq
    )


class _Framer:
    """Converts the events after a seq to frames, with one ``gap`` for each series of lost events."""

    def __init__(self, since: int, *, reports_takeovers: bool) -> None:
        self._since, self._reports_takeovers = since, reports_takeovers
        self._is_in_gap = False

    def text_of(self, event: Event) -> str:
        """Return the frame of an event, which can be empty."""
        if event.seq <= self._since:
            return ""
        if self._reports_takeovers and is_takeover(event):
            event = gap(event.run_id, event.seq)
        if event.mode == GAP:
            was_in_gap, self._is_in_gap = self._is_in_gap, True
            return "" if was_in_gap else frame(GAP, event.text, event.seq)
        self._is_in_gap = False
        return _frame(event)


async def _run_frames(call: Call, found: Admitted, since: int) -> AsyncGenerator[str]:
    stored = set(_runs.modes_of(found.run) or MODES)
    modes = set(listed(call.options.get("stream_mode") or list(stored)))
    if not since:
        yield frame(
            "metadata",
            json.dumps(
                {"run_id": found.run["run_id"], "thread_id": found.run["thread_id"], "attempt": 1}
            ),
            1,
        )
        if not modes <= stored:
            yield frame(GAP, gap(found.run["run_id"], 1).text, 1)
    framer = _Framer(
        since, reports_takeovers=modes != {"values"}
    )  # each "values" event replaces all earlier ones
    wanted = {COMMAND, *(modes if call.options.get("stream_mode") else MODES)}
    feed = Feed(call, found.thread, found.allowed, lambda mode: mode.partition("/")[0] in wanted)
    async with contextlib.aclosing(feed.of_run(found.run)) as batches:
        async for batch in batches:
            yield "".join(map(framer.text_of, batch))


async def _result(call: Call, found: Admitted, *, with_values: bool = True) -> AsyncGenerator[str]:
    outcome, untracked = found.run.get("outcome"), {}
    if not outcome or outcome.get("has_untracked"):
        batches = Feed(call, found.thread, found.allowed, lambda mode: mode == UNTRACKED).of_run(
            found.run
        )
        last = {event.mode: json.loads(event.text) async for batch in batches for event in batch}
        outcome = last.get(
            END, {"error": {"error": "NotFound", "message": "the thread was deleted"}}
        )
        untracked = last.get(UNTRACKED, {})
    if not with_values:
        yield "null"
    elif "error" in outcome:
        yield json.dumps({"__error__": outcome["error"]})
    else:
        _, thread = await call.records.get("threads", found.run["thread_id"], found.allowed)
        values = await final_values(call, thread, outcome)
        yield encode(
            with_interrupts({**values, **untracked} if untracked else values, outcome)
        ).decode()


async def create(call: Call) -> Response:
    """Start a run in the background."""
    found = await _admit(call, reads=False)
    return json_response(
        _runs.view(found.run, found.thread), {"Content-Location": _path(found.run)}
    )


def _batched(call: Call, given: Json) -> Admission:
    """Check one run of a batch. JavaScript's client leaves the names of these options in camel case."""
    options = checked(
        {
            re.sub("[A-Z]", lambda upper: "_" + upper[0].lower(), name): given[name]
            for name in given
        },
        BATCHED,
    )
    thread_id = id_of(options.pop("thread_id"), "thread_id") if "thread_id" in options else None
    return Admission(call.backend, call.caller, thread_id, options)


async def create_batch(call: Call) -> list[Json]:
    """Start several runs, in order. If one is refused, the earlier runs continue."""
    if len(requests := call.options["items"]) > MAX_BATCH:
        raise HTTPException(422, f"a batch may have at most {MAX_BATCH} runs")
    admissions = [_batched(call, given) for given in requests]
    return [
        _runs.view(found.run, found.thread)
        for found in [await admission.admit() for admission in admissions]
    ]


async def stream(call: Call) -> Response:
    """Start a run, and stream its events."""
    found = await _admit(call)
    return _respond(call, found, SSE, _run_frames(call, found, 0))


async def wait(call: Call) -> Response:
    """Start a run, and return its final state."""
    found = await _admit(call)
    return _respond(call, found, JSON, _result(call, found))


async def join_stream(call: Call) -> Response:
    """Stream the events of a run, from its start or after ``Last-Event-ID``."""
    found = await _join(call)
    wanted, stored = call.options.get("stream_mode"), _runs.modes_of(found.run)
    if wanted and stored and set(wanted).isdisjoint(stored):
        raise HTTPException(
            422,
            f"the run has only the stream_mode {', '.join(stored)}; pass {', '.join(wanted)} when you create the run",
        )
    return _respond(call, found, SSE, _run_frames(call, found, _last_seq(call) or 0))


async def join_stateless(call: Call) -> Response:
    """Stream the events of a stateless run, whose thread has the run's id."""
    call.request.path_params["thread_id"] = call.id("run_id")
    try:
        return await join_stream(call)
    except HTTPException as error:
        if error.status_code != 404:
            raise
        raise HTTPException(
            404,
            f"stateless run {call.id('run_id')} not found; for another run, pass its thread's id",
        ) from None


async def join(call: Call) -> Response:
    """Return the final state of a run."""
    found = await _join(call)
    return _respond(call, found, JSON, _result(call, found))


async def cancel(call: Call) -> Response | None:
    """Cancel a run, and optionally wait for its end."""
    action = call.options.get("action", "interrupt")
    if (reason := call.options.get("reason")) and action == "rollback":
        raise HTTPException(422, "reason needs the action interrupt")
    found = Admitted(*await _runs.load(call, action=action, metadata={}))
    was_open = await _runs.cancel(
        call.records, call.id("thread_id"), call.id("run_id"), found.allowed, action, reason
    )
    if not was_open and action == "rollback":
        raise HTTPException(409, f"run {call.id('run_id')} has ended, so it cannot be rolled back")
    if call.options.get("wait"):
        _, found.thread = await call.records.get("threads", call.id("thread_id"), found.allowed)
        if _runs.entry_of(found.thread, call.id("run_id")):
            return _respond(call, found, JSON, _result(call, found, with_values=False))
    return None


async def join_thread(call: Call) -> Response:
    """Stream the events of a thread's open and future runs."""
    thread, allowed = await call.thread()
    modes, last = (
        call.options.get("stream_mode") or call.options.get("stream_modes") or ["run_modes"],
        _last_seq(call),
    )
    since = open_seq(thread) if last is None else last
    framer = _Framer(since, reports_takeovers=True)

    async def frames_of(event: Event) -> list[tuple[int, str]]:
        frames = (
            [(event.seq, framer.text_of(event))]
            if "run_modes" in modes or event.mode == GAP
            else []
        )
        if event.mode == END and "state_update" in modes and event.seq + 1 > since:
            _, current = await call.records.get("threads", thread["thread_id"], allowed)
            state = _state.view(await _state.snapshot(call.backend, current, call.caller))
            frames.append(
                (event.seq + 1, frame("state_update", encode(state).decode(), event.seq + 1))
            )
        if event.mode in (START, END) and {"run_modes", "lifecycle"}.intersection(modes):
            seq, fields = (
                (event.seq + 2, {"status": "run_done"})
                if event.mode == END
                else (event.seq, json.loads(event.text))
            )
            frames.append(
                (seq, frame("metadata", json.dumps({"run_id": event.run_id, **fields}), seq))
            )
        return frames

    async def texts() -> AsyncGenerator[str]:
        async with contextlib.aclosing(
            Feed(call, thread, allowed, lambda _: "run_modes" in modes).of_thread(since)
        ) as batches:
            async for batch in batches:
                yield "".join(
                    [text for event in batch for seq, text in await frames_of(event) if seq > since]
                )

    location = f"/threads/{thread['thread_id']}/stream?stream_mode={','.join(modes)}"
    return OpenResponse(SSE, texts(), call.backend.drained, {"Location": location})
