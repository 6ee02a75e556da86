# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Crons, which start runs on a schedule, as the user who has created them."""

from __future__ import annotations

import copy
import datetime
import math
import uuid
import zoneinfo
from collections.abc import Iterator, Mapping
from typing import cast

from starlette.exceptions import HTTPException

from ...._base.cron import UTC, Cron
from ....aio import AsyncAgent
from .._access.auth import ANY, AuthFilter, Caller
from .._common.log import log
from .._common.wire import (
    SORTED,
    Fields,
    Json,
    checked,
    exact,
    id_of,
    is_equal,
    new_id,
    pick,
    plain,
    selection,
)
from .._schema.attribution import Attribution
from .._schema.cron import CronPayload, StoredCron
from .._storage.records import cron_due, retried
from .._storage.run_tags import stored_thread_tags, thread_tags
from .._storage.search import count_of, page_of
from . import assistants
from .admission import REPEATABLE, Admission
from .backend import ApiCall, Backend

OWN: Fields = {
    "schedule": str,
    "timezone": str,
    "end_time": str,
    "enabled": bool,
    "on_run_completed": {"delete", "keep"},
}
TIMING = ("schedule", "timezone", "end_time")
FIELDS: Fields = {**REPEATABLE, **OWN}
COUNT: Fields = {"assistant_id": str, "thread_id": str, "metadata": dict, "enabled": bool}
KEYS = ("cron_id", "assistant_id", "thread_id", "created_at", "updated_at", "next_run_date")
SEARCH: Fields = {**COUNT, **SORTED, "sort_by": {*KEYS, "end_time"}}
SHOWN = (*KEYS, *OWN, "payload", "metadata", "user_id")
# Seconds after its scheduled time in which a run starts even if the cron has ended meanwhile.
ON_TIME = 3.0


def _zone(cron: StoredCron) -> datetime.tzinfo:
    try:
        return zoneinfo.ZoneInfo(cron["timezone"]) if cron["timezone"] else UTC
    except KeyError, ValueError, OSError:
        raise HTTPException(422, "timezone must be an IANA name, such as Europe/Paris") from None


def _end(cron: StoredCron) -> float:
    """Return the time after which a cron starts no run.

    An ``end_time`` without an offset is in the cron's time zone.
    """
    if not cron["end_time"]:
        return math.inf
    try:
        end = datetime.datetime.fromisoformat(cron["end_time"].replace("Z", "+00:00"))
        return end.replace(tzinfo=end.tzinfo or _zone(cron)).timestamp()
    except ValueError, OverflowError:
        raise HTTPException(422, "end_time must be a time such as 2030-01-01T00:00:00Z") from None


def _next_date(cron: StoredCron, now: float) -> str | None:
    """Return the first scheduled time from now on, or None if the cron is disabled or has ended."""
    date = Cron(cron["schedule"], _zone(cron)).after(datetime.datetime.fromtimestamp(now, UTC))
    return date.isoformat() if date.timestamp() <= _end(cron) and cron["enabled"] else None


def _value(call: ApiCall, **ids: object) -> Json:
    """Return the argument of an authorization handler.

    The handler may change the metadata at the top level, or within the payload.
    """
    payload = {"metadata": {}, **copy.deepcopy(pick(call.options, REPEATABLE))}
    return {**pick(call.options, OWN), **ids, "payload": payload, "metadata": payload["metadata"]}


def _has_creator(cron: StoredCron) -> bool:
    """Report whether a cron has rights. It has none if it is older than the project's ``auth``."""
    return bool(cron.get("user") or cron.get("is_by_server"))


def _set_creator(cron: StoredCron, caller: Caller) -> None:
    cron["user_id"] = caller.user_id
    cron["user"] = caller.stored_user
    cron["is_by_server"] = caller.is_server


def _is_creator(call: ApiCall, cron: StoredCron) -> bool:
    """Report whether the caller has created a cron, or adopts one that has no creator."""
    if not _has_creator(cron):
        return "input" in call.options
    user = cron.get("user")
    return bool(user and user["identity"] == call.caller.user_id)


def _check_only_timing(options: Json, cron: StoredCron) -> None:
    """Raise 403 unless an update only changes a cron's timing, or disables it."""
    stored = {**cron["payload"], **pick(cron, OWN)}
    wanted = {**options, "metadata": {**cron["metadata"], **options.get("metadata", {})}}
    harmless = TIMING if options.get("enabled") else (*TIMING, "enabled")
    changed = {name for name, value in wanted.items() if not is_equal(value, stored.get(name))}
    if refused := sorted(changed.difference(harmless)):
        raise HTTPException(
            403,
            f"only its creator may change {', '.join(refused)} of cron {cron['cron_id']}, "
            "because it runs with the creator's rights; disable it, and create your own cron",
        )


def _replace_thread_tags(cron: StoredCron, tags: list[str]) -> None:
    """Attribute a cron to the ``thread_tags`` of its new payload, instead of the present ones."""
    former = Attribution.of({}, stored_thread_tags(cron["payload"].get("config", {}))).owners
    if former:
        cron["attribution"] = [tag for tag in cron.get("attribution", ()) if tag not in former]
    Attribution.of({}, tags).add_to(cron, {})


async def _set_payload(call: ApiCall, cron: StoredCron, value: Json) -> None:
    """Merge the options of a cron's runs with those in the handler's ``value``."""
    given = cast("CronPayload", exact(value["payload"], "the cron"))
    metadata = {**cron["metadata"], **given.get("metadata", {}), **value["metadata"]}
    payload: CronPayload = {**cron["payload"], **given, "metadata": metadata}
    config = checked(payload.get("config", {}), assistants.CONFIG, within="config")
    _replace_thread_tags(cron, thread_tags(config))
    assistant = await assistants.for_run(call.backend, call.caller, payload)
    if payload["assistant_id"] != assistant["graph_id"]:
        # A namespace stores only one of the two ids of a default assistant.
        payload["assistant_id"] = assistant["assistant_id"]
    cron["metadata"] = metadata
    cron["payload"] = payload
    cron["assistant_id"] = assistant["assistant_id"]
    cron["graph_id"] = assistant["graph_id"]
    creator = assistant.get("user_id")
    cron["has_own_assistant"] = bool(creator) and creator == cron.get("user_id")


async def _save(
    call: ApiCall,
    agent: AsyncAgent,
    earlier: StoredCron,
    allowed: AuthFilter,
    others: Mapping[AsyncAgent, object] | None = None,
) -> Json:
    """Save a cron with the request's options in ``OWN``. Return its view."""
    cron = cast("StoredCron", {**earlier, **pick(call.options, OWN)})
    cron["next_run_date"] = _next_date(cron, call.records.now())
    if cron["thread_id"] and cron["on_run_completed"] == "delete":
        raise HTTPException(
            422,
            "on_run_completed can delete only the threads of a cron that has no thread of its own",
        )
    allowed.check_write(cron)
    await call.records.save(agent, cron, others, due=cron_due(cron))
    return pick(cron, SHOWN)


async def create(call: ApiCall) -> Json:
    """Create a cron, for one thread or with a new thread for each run."""
    cron_id = new_id()
    thread_id = call.id("thread_id") if call.request.path_params else None
    value = _value(call, cron_id=cron_id, thread_id=thread_id, user_id=call.caller.user_id)
    allowed = await call.authorize(value)
    readable = ANY
    if thread_id:
        readable = await call.caller.authorize("threads.read", {"thread_id": thread_id})
    cron: StoredCron = {
        "schedule": call.options["schedule"],
        "timezone": None,
        "end_time": None,
        "enabled": True,
        "on_run_completed": None,
        "cron_id": cron_id,
        "thread_id": thread_id,
        "created_at": call.records.timestamp(),
        "metadata": {},
        "payload": {},
    }
    _set_creator(cron, call.caller)

    async def change() -> Json:
        others = {}
        if thread_id:  # saving the thread too keeps the cron from outliving it
            thread_agent, thread = await call.records.get_thread(thread_id, readable)
            others[thread_agent] = thread
        agent = call.records.agent("crons", cron_id)
        await _set_payload(call, cron, value)
        call.caller.attribution.add_to(cron, cron["metadata"])
        return await _save(call, agent, cron, allowed, others)

    return await retried(change)


async def read(call: ApiCall) -> Json:
    """Return a cron."""
    allowed = await call.authorize({"cron_id": call.id("cron_id")})
    _, cron = await call.records.get_cron(call.id("cron_id"), allowed)
    return pick(cron, SHOWN)


async def update(call: ApiCall) -> Json:
    """Change a cron, which keeps its creator. An ``end_time`` of null removes its end."""
    value = _value(call, cron_id=call.id("cron_id"))
    allowed = await call.authorize(value)
    # call.options omits the fields that are null.
    body = await call.request.json() if await call.request.body() else {}

    async def change() -> Json:
        agent, cron = await call.records.get_cron(call.id("cron_id"), allowed)
        if body and "end_time" in body:
            cron["end_time"] = body["end_time"]
        is_creator = _is_creator(call, cron)
        if is_creator:  # the user's fields may have changed
            _set_creator(cron, call.caller)
        if is_creator or not call.caller.user or not _has_creator(cron):
            await _set_payload(call, cron, value)
        else:  # the handler's additions to the payload describe the editor, so they are dropped
            _check_only_timing(call.options, cron)
        return await _save(call, agent, cron, allowed)

    return await retried(change)


async def delete(call: ApiCall) -> None:
    """Delete a cron."""
    allowed = await call.authorize({"cron_id": call.id("cron_id")})
    await call.records.get_cron(call.id("cron_id"), allowed)
    await retried(lambda: call.records.delete_below("crons", call.id("cron_id")))


async def _scan(call: ApiCall) -> Iterator[StoredCron]:
    options = {"metadata": {}, **call.options}
    if default := await assistants.find_default(call.backend, call.options.get("assistant_id", "")):
        options["assistant_id"] = default["assistant_id"]
    for name in ("assistant_id", "thread_id"):
        if name in options:
            options[name] = id_of(options[name], name)
    allowed = await call.authorize(options)
    conditions = plain(options)
    if "assistant_id" not in conditions:
        return await call.records.scan("crons", allowed, conditions)
    ids = await assistants.equivalent_ids(call.backend, conditions.pop("assistant_id"))
    crons = await call.records.scan("crons", allowed, conditions)
    return (cron for cron in crons if cron["assistant_id"] in ids)


async def search(call: ApiCall) -> list[Json]:
    """Return a page of crons."""
    names = selection(call.options, (*SHOWN, "now")) if call.options.get("select") else SHOWN
    crons = await page_of(await _scan(call), call.options)
    return [pick({**cron, "now": call.records.timestamp()}, names) for cron in crons]


async def count(call: ApiCall) -> int:
    """Count crons."""
    return await count_of(await _scan(call))


async def sweep(backend: Backend, cron_id: str) -> float:
    """Start a cron's run if it is due. Return the time of the next run, or 0 for none."""
    agent, cron = await backend.records.find_cron(cron_id)
    if not cron:
        return 0
    now = backend.records.now()
    due = cron_due(cron)
    if 0 < due <= now:
        if now <= max(_end(cron), due + ON_TIME):
            await _start(backend, agent, cron)
        cron["next_run_date"] = _next_date(cron, backend.records.now())
        await backend.records.save(agent, cron)
    return cron_due(cron)


async def _start(backend: Backend, agent: AsyncAgent, cron: StoredCron) -> None:
    """Admit a cron's due run. A repeated call derives the same run id, and so starts nothing."""
    cron_id = cron["cron_id"]
    run_id = str(uuid.uuid5(uuid.UUID(cron_id), str(cron["next_run_date"])))
    options = {
        **cron["payload"],
        "metadata": {**cron["metadata"], "cron_id": cron_id},
        "on_completion": cron["on_run_completed"],
    }
    caller = Caller.of(backend.project.auth, cron)
    caller = caller.with_record(cron)
    try:
        thread_id = cron["thread_id"]
        await Admission(backend, caller, thread_id, options, run_id, cron=(agent, cron)).admit()
    except HTTPException as error:
        log.warning("cron %s skips its run at %s: %s", cron_id, cron["next_run_date"], error.detail)
