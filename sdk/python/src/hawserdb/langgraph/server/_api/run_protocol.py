# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The routes of the run protocol: a client creates a run, and streams it or waits for it."""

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
from .._resources import runs, state
from .._resources.admission import CREATE, MODES, Admission, Admitted
from .._resources.backend import ApiCall
from .._resources.feed import Feed, final_values, open_seq, with_interrupts
from .._schema.run import RunOutcome, StoredRun, has_failed
from .._schema.thread import entry_of
from .._storage.events import END, GAP, LOST, START, UNTRACKED, RunEvent, gap, is_takeover
from .._worker.run_parts import COMMAND

ATTACHED: Fields = {**CREATE, "on_disconnect": {"cancel", "continue"}}
# Python's sync client before 0.4.10 sends raise_error. A failed run's result always has its error.
WAIT: Fields = {**ATTACHED, "raise_error": bool}
JOIN: Fields = {"cancel_on_disconnect": bool}
# The React hook sends checkpoint_id as a hint that earlier events are needless. The protocol
# permits a complete replay.
JOIN_STREAM: Fields = {**JOIN, "stream_mode": [MODES], "checkpoint_id": str}
JOIN_THREAD: Fields = {
    name: [{"run_modes", "lifecycle", "state_update"}] for name in ("stream_mode", "stream_modes")
}
CANCEL: Fields = {**runs.ACTION, "wait": bool, "reason": {"taken"}}
BATCHED: Fields = {**CREATE, "thread_id": str, "on_disconnect": {"continue"}}
MAX_BATCH = 100  # runs
THREAD_DELETED: RunOutcome = {
    "status": "error",
    "error": {"error": "NotFound", "message": "the thread was deleted"},
}


def _path(run: StoredRun) -> str:
    return f"/threads/{run['thread_id']}/runs/{run['run_id']}"


async def _admit(call: ApiCall, *, reads: bool = True) -> Admitted:
    thread_id = call.id("thread_id") if call.request.path_params else None
    return await Admission(call.backend, call.caller, thread_id, call.options).admit(reads=reads)


async def _join(call: ApiCall) -> Admitted:
    found = Admitted(*await runs.load(call))
    if call.options.get("cancel_on_disconnect"):
        value = {"thread_id": call.id("thread_id"), "action": "interrupt", "metadata": {}}
        updatable = await call.caller.authorize("threads.update", value)
        await call.records.get_thread(call.id("thread_id"), updatable)
    return found


def _last_seq(call: ApiCall) -> int | None:
    text = call.request.headers.get("last-event-id")
    if not text:
        return None
    if text in ("-", "-1"):  # clients request all events with these ids
        return 0
    if not text.isdecimal() or len(text) > 20:
        raise HTTPException(422, "Last-Event-ID must be the id of an event from this server")
    return int(text)


def _respond(
    call: ApiCall, found: Admitted, media_type: str, texts: AsyncGenerator[str]
) -> Response:
    """Return a response whose headers name the run, and the route for a reconnection."""
    run, options = found.run, call.options
    query = []
    cancel_run = None
    if options.get("cancel_on_disconnect") or options.get("on_disconnect") == "cancel":
        query.append("cancel_on_disconnect=1")
        cancel_run = functools.partial(
            runs.cancel, call.records, run["thread_id"], run["run_id"], found.allowed
        )
    if call.request.method == "GET":
        query += [f"stream_mode={mode}" for mode in options.get("stream_mode", ())]
    location = _path(run) + ("/stream" if media_type == SSE else "/join")
    if query:
        location += "?" + "&".join(query)
    headers = {"Content-Location": _path(run), "Location": location}
    return OpenResponse(media_type, texts, call.backend.drained, headers, cancel_run)


def _frame(event: RunEvent) -> str:
    if event.mode == END:
        error = json.loads(event.text).get("error")
        return frame("error", json.dumps(error), event.seq) if error else ""
    if event.mode in (START, UNTRACKED):
        return ""
    # The root graph's values are the only events that have the same form in both protocols.
    is_root_state = event.mode == "values" and not event.namespace
    if event.protocol != "run" and not is_root_state:
        return ""
    name = "|".join((event.mode.removesuffix("-tuple"), *event.namespace))
    return frame(name, event.text, event.seq)


class _Framer:
    """Converts the events after a seq to frames, with one ``gap`` per series of lost events."""

    def __init__(self, since: int, *, reports_takeovers: bool) -> None:
        self._since = since
        self._reports_takeovers = reports_takeovers
        self._is_in_gap = False

    def text_of(self, event: RunEvent) -> str:
        """Return the frame of an event, which can be empty."""
        if event.seq <= self._since:
            return ""
        if self._reports_takeovers and is_takeover(event):
            event = gap(event.run_id, event.seq, LOST)
        if event.mode == GAP:
            was_in_gap, self._is_in_gap = self._is_in_gap, True
            return "" if was_in_gap else frame(GAP, event.text, event.seq)
        self._is_in_gap = False
        return _frame(event)


async def _run_frames(call: ApiCall, found: Admitted, since: int) -> AsyncGenerator[str]:
    stored = set(runs.modes_of(found.run) or MODES)
    modes = set(listed(call.options.get("stream_mode") or list(stored)))
    if not since:
        ids = {"run_id": found.run["run_id"], "thread_id": found.run["thread_id"]}
        yield frame("metadata", json.dumps({**ids, "attempt": 1}), 1)
        if not modes <= stored:
            yield frame(GAP, gap(found.run["run_id"], 1).text, 1)
    # A reader of "values" loses nothing at a takeover, because each event replaces all earlier
    # ones.
    framer = _Framer(since, reports_takeovers=modes != {"values"})
    wanted = {COMMAND, *(modes if call.options.get("stream_mode") else MODES)}
    feed = Feed(call, found.thread, found.allowed, lambda mode: mode.partition("/")[0] in wanted)
    async with contextlib.aclosing(feed.of_run(found.run)) as batches:
        async for batch in batches:
            yield "".join(map(framer.text_of, batch))


async def _await_end(call: ApiCall, found: Admitted) -> tuple[RunOutcome, Json]:
    """Return the outcome of a run, and the final values that its checkpoints omit."""
    outcome = found.run.get("outcome")
    if outcome and not outcome.get("has_untracked"):
        return outcome, {}
    feed = Feed(call, found.thread, found.allowed, lambda mode: mode == UNTRACKED)
    last = {}  # the data of the last event, by mode
    async for batch in feed.of_run(found.run):
        last.update({event.mode: json.loads(event.text) for event in batch})
    return last.get(END, THREAD_DELETED), last.get(UNTRACKED, {})


async def _result(
    call: ApiCall, found: Admitted, *, with_values: bool = True
) -> AsyncGenerator[str]:
    outcome, untracked = await _await_end(call, found)
    if not with_values:
        yield "null"
    elif has_failed(outcome):
        yield json.dumps({"__error__": outcome["error"]})
    else:
        _, thread = await call.records.get_thread(found.run["thread_id"], found.allowed)
        values = await final_values(call, thread, outcome)
        if untracked:
            values = {**values, **untracked}
        yield encode(with_interrupts(values, outcome)).decode()


async def create(call: ApiCall) -> Response:
    """Start a run in the background."""
    found = await _admit(call, reads=False)
    return json_response(runs.view(found.run, found.thread), {"Content-Location": _path(found.run)})


def _snake_case(name: str) -> str:
    return re.sub("[A-Z]", lambda upper: "_" + upper[0].lower(), name)


def _batched(call: ApiCall, given: Json) -> Admission:
    """Check one run of a batch.

    JavaScript's client leaves the names of these options in camel case.
    """
    options = checked({_snake_case(name): value for name, value in given.items()}, BATCHED)
    thread_id = id_of(options.pop("thread_id"), "thread_id") if "thread_id" in options else None
    return Admission(call.backend, call.caller, thread_id, options)


async def create_batch(call: ApiCall) -> list[Json]:
    """Start several runs, in order. If one is refused, the earlier runs continue."""
    requests = call.options["items"]
    if len(requests) > MAX_BATCH:
        raise HTTPException(422, f"a batch may have at most {MAX_BATCH} runs")
    admissions = [_batched(call, given) for given in requests]
    admitted = [await admission.admit() for admission in admissions]
    return [runs.view(found.run, found.thread) for found in admitted]


async def stream(call: ApiCall) -> Response:
    """Start a run, and stream its events."""
    found = await _admit(call)
    return _respond(call, found, SSE, _run_frames(call, found, 0))


async def wait(call: ApiCall) -> Response:
    """Start a run, and return its final state."""
    found = await _admit(call)
    return _respond(call, found, JSON, _result(call, found))


async def join_stream(call: ApiCall) -> Response:
    """Stream the events of a run, from its start or after ``Last-Event-ID``."""
    found = await _join(call)
    wanted, stored = call.options.get("stream_mode"), runs.modes_of(found.run)
    if wanted and stored and set(wanted).isdisjoint(stored):
        raise HTTPException(
            422,
            f"the run has only the stream_mode {', '.join(stored)}; "
            f"pass {', '.join(wanted)} when you create the run",
        )
    return _respond(call, found, SSE, _run_frames(call, found, _last_seq(call) or 0))


async def join_stateless(call: ApiCall) -> Response:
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


async def join(call: ApiCall) -> Response:
    """Return the final state of a run."""
    found = await _join(call)
    return _respond(call, found, JSON, _result(call, found))


async def cancel(call: ApiCall) -> Response | None:
    """Cancel a run, and optionally wait for its end."""
    action = call.options.get("action", "interrupt")
    reason = call.options.get("reason")
    if reason and action == "rollback":
        raise HTTPException(422, "reason needs the action interrupt")
    found = Admitted(*await runs.load(call, action=action, metadata={}))
    was_open = await runs.cancel(
        call.records, call.id("thread_id"), call.id("run_id"), found.allowed, action, reason
    )
    if not was_open and action == "rollback":
        raise HTTPException(409, f"run {call.id('run_id')} has ended, so it cannot be rolled back")
    if call.options.get("wait"):
        _, found.thread = await call.records.get_thread(call.id("thread_id"), found.allowed)
        if entry_of(found.thread, call.id("run_id")):
            return _respond(call, found, JSON, _result(call, found, with_values=False))
    return None


async def join_thread(call: ApiCall) -> Response:
    """Stream the events of a thread's open and future runs."""
    thread, allowed = await call.thread()
    modes = call.options.get("stream_mode") or call.options.get("stream_modes") or ["run_modes"]
    last = _last_seq(call)
    since = open_seq(thread) if last is None else last
    framer = _Framer(since, reports_takeovers=True)
    wants_metadata = "run_modes" in modes or "lifecycle" in modes

    def metadata_frame(event: RunEvent, seq: int, fields: Json) -> tuple[int, str]:
        return seq, frame("metadata", json.dumps({"run_id": event.run_id, **fields}), seq)

    async def state_frame(seq: int) -> tuple[int, str]:
        _, current = await call.records.get_thread(thread["thread_id"], allowed)
        shown = state.view(await state.snapshot(call.backend, current, call.caller))
        return seq, frame("state_update", encode(shown).decode(), seq)

    async def text_of(event: RunEvent) -> str:
        frames = []  # with their seqs
        if "run_modes" in modes or event.mode == GAP:
            frames.append((event.seq, framer.text_of(event)))
        if event.mode == START and wants_metadata:
            frames.append(metadata_frame(event, event.seq, json.loads(event.text)))
        if event.mode == END and "state_update" in modes and event.seq + 1 > since:
            frames.append(await state_frame(event.seq + 1))
        if event.mode == END and wants_metadata:
            frames.append(metadata_frame(event, event.seq + 2, {"status": "run_done"}))
        return "".join(text for seq, text in frames if seq > since)

    async def texts() -> AsyncGenerator[str]:
        feed = Feed(call, thread, allowed, lambda _: "run_modes" in modes)
        async with contextlib.aclosing(feed.of_thread(since)) as batches:
            async for batch in batches:
                yield "".join([await text_of(event) for event in batch])

    location = f"/threads/{thread['thread_id']}/stream?stream_mode={','.join(modes)}"
    return OpenResponse(SSE, texts(), call.backend.drained, {"Location": location})
