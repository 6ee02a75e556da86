# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Crons, which start runs on a schedule, as the user who has last changed them."""

from __future__ import annotations

import datetime
import math
import uuid
import zoneinfo
from collections.abc import Iterator

from starlette.exceptions import HTTPException

from ...._base.cron import UTC, Cron
from ....aio import AsyncAgent
from .._access.auth import ANY, Caller, Filter
from .._common.log import log
from .._common.wire import (
    SORTED,
    Fields,
    Json,
    checked,
    exact,
    id_of,
    new_id,
    pick,
    plain,
    selection,
)
from .._storage import records as _records
from .._storage.records import due_of, retried, thread_tags
from . import assistants as _assistants
from .admission import REPEATABLE, Admission
from .backend import Backend, Call

OWN: Fields = {
    "schedule": str,
    "timezone": str,
    "end_time": str,
    "enabled": bool,
    "on_run_completed": {"delete", "keep"},
}
FIELDS: Fields = {**REPEATABLE, **OWN}
COUNT: Fields = {"assistant_id": str, "thread_id": str, "metadata": dict, "enabled": bool}
KEYS = ("cron_id", "assistant_id", "thread_id", "created_at", "updated_at", "next_run_date")
SEARCH: Fields = {**COUNT, **SORTED, "sort_by": {*KEYS, "end_time"}}
SHOWN = (*KEYS, *OWN, "payload", "metadata", "user_id")
ON_TIME = 3.0  # seconds after its scheduled time in which a run starts even if the cron has ended meanwhile


def _zone(cron: Json) -> datetime.tzinfo:
    try:
        return zoneinfo.ZoneInfo(cron["timezone"]) if cron["timezone"] else UTC
    except (KeyError, ValueError, OSError):
        raise HTTPException(422, "timezone must be an IANA name, such as Europe/Paris") from None


def _end(cron: Json) -> float:
    """Return the time after which a cron starts no run. An ``end_time`` without an offset is in the cron's time zone."""
    if not cron["end_time"]:
        return math.inf
    try:
        end = datetime.datetime.fromisoformat(cron["end_time"].replace("Z", "+00:00"))
        return end.replace(tzinfo=end.tzinfo or _zone(cron)).timestamp()
    except (ValueError, OverflowError):
        raise HTTPException(422, "end_time must be a time such as 2030-01-01T00:00:00Z") from None


def _next_date(cron: Json, now: float) -> str | None:
    """Return the first scheduled time from now on, or None if the cron is disabled or has ended."""
    date = Cron(cron["schedule"], _zone(cron)).after(datetime.datetime.fromtimestamp(now, UTC))
    return date.isoformat() if date.timestamp() <= _end(cron) and cron["enabled"] else None


def _user_id(caller: Caller) -> object:
    return caller.stored_user and caller.stored_user["identity"]


def _value(call: Call, **ids: object) -> Json:
    """Return the argument of an authorization handler, which may change the metadata in either of its two places."""
    payload = {"metadata": {}, **pick(call.options, REPEATABLE)}
    return {**pick(call.options, OWN), **ids, "payload": payload, "metadata": payload["metadata"]}


async def _save(
    call: Call,
    agent: AsyncAgent,
    cron: Json,
    value: Json,
    allowed: Filter,
    others: dict[AsyncAgent, Json] | None = None,
) -> Json:
    given = exact(value["payload"], "the cron")
    metadata = {**cron["metadata"], **given.get("metadata", {}), **value["metadata"]}
    payload = {**cron["payload"], **given, "metadata": metadata}
    thread_tags(checked(payload.get("config", {}), _assistants.CONFIG, within="config"))
    cron |= {
        **pick(call.options, OWN),
        "metadata": metadata,
        "payload": payload,
        "user_id": _user_id(call.caller),
        **call.caller.stored(),
    }
    cron["assistant_id"] = (await _assistants.for_run(call.backend, call.caller, payload))[
        "assistant_id"
    ]
    cron["next_run_date"] = _next_date(cron, call.records.now())
    if cron["thread_id"] and cron["on_run_completed"] == "delete":
        raise HTTPException(
            422,
            "on_run_completed can delete only the threads of a cron that has no thread of its own",
        )
    allowed.check_write(cron)
    await call.records.save(agent, cron, others, due=due_of(cron, call.records.now()))
    return pick(cron, SHOWN)


async def create(call: Call) -> Json:
    """Create a cron, for one thread or with a new thread for each run."""
    key, thread_id = new_id(), call.id("thread_id") if call.request.path_params else None
    value = _value(call, cron_id=key, thread_id=thread_id, user_id=_user_id(call.caller))
    allowed = await call.authorize(value)
    readable = (
        await call.caller.authorize("threads.read", {"thread_id": thread_id}) if thread_id else ANY
    )
    cron: Json = {**dict.fromkeys(OWN), "cron_id": key, "thread_id": thread_id, "enabled": True}
    cron["created_at"] = call.records.timestamp()

    async def change() -> Json:
        thread = (
            dict([await call.records.get("threads", thread_id, readable)]) if thread_id else None
        )
        return await _save(
            call,
            call.records.agent("crons", key),
            {**cron, "metadata": {}, "payload": {}},
            value,
            allowed,
            thread,
        )

    return await retried(change)


async def read(call: Call) -> Json:
    """Return a cron."""
    allowed = await call.authorize({"cron_id": call.id("cron_id")})
    return pick((await call.records.get("crons", call.id("cron_id"), allowed))[1], SHOWN)


async def update(call: Call) -> Json:
    """Change a cron. An ``end_time`` of null removes its end."""
    value = _value(call, cron_id=call.id("cron_id"))
    allowed = await call.authorize(value)
    end = pick(await call.request.json(), ["end_time"]) if await call.request.body() else {}

    async def change() -> Json:
        agent, cron = await call.records.get("crons", call.id("cron_id"), allowed)
        return await _save(call, agent, cron | end, value, allowed)

    return await retried(change)


async def delete(call: Call) -> None:
    """Delete a cron."""
    allowed = await call.authorize({"cron_id": call.id("cron_id")})
    await call.records.get("crons", call.id("cron_id"), allowed)
    await retried(lambda: call.records.delete_below("crons", call.id("cron_id")))


async def _scan(call: Call) -> Iterator[Json]:
    options = {"metadata": {}, **call.options}
    if default := call.backend.project.default_assistant(call.options.get("assistant_id", "")):
        options["assistant_id"] = default["assistant_id"]
    options |= {
        name: id_of(text, name)
        for name, text in pick(options, ("assistant_id", "thread_id")).items()
    }
    return await call.records.scan("crons", await call.authorize(options), plain(options))


async def search(call: Call) -> list[Json]:
    """Return a page of crons."""
    names = selection(call.options, (*SHOWN, "now")) if call.options.get("select") else SHOWN
    crons = await _records.page(await _scan(call), call.options)
    return [pick({**cron, "now": call.records.timestamp()}, names) for cron in crons]


async def count(call: Call) -> int:
    """Count crons."""
    return await _records.count(await _scan(call))


async def sweep(backend: Backend, cron_id: str) -> float:
    """Start a cron's run if it is due. Return the next time, or 0 for none. A repeated call derives the same run id."""
    agent, cron = await backend.records.find("crons", cron_id)
    now = backend.records.now()
    if 0 < (due := due_of(cron, now)) <= now:
        if now <= max(_end(cron), due + ON_TIME):
            await _start(backend, agent, cron)
        cron["next_run_date"] = _next_date(cron, backend.records.now())
        await backend.records.save(agent, cron)
    return due_of(cron, now)


async def _start(backend: Backend, agent: AsyncAgent, cron: Json) -> None:
    cron_id = cron["cron_id"]
    run_id = str(uuid.uuid5(uuid.UUID(cron_id), cron["next_run_date"]))
    options = {
        **cron["payload"],
        "metadata": {**cron["metadata"], "cron_id": cron_id},
        "on_completion": cron["on_run_completed"],
    }
    caller = Caller.of(backend.project.auth, cron)
    try:
        await Admission(
            backend, caller, cron["thread_id"], options, run_id, cron=(agent, cron)
        ).admit()
    except HTTPException as error:
        log.warning("cron %s skips its run at %s: %s", cron_id, cron["next_run_date"], error.detail)
