# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One user sends every kind of request for the data of the other user, who has shared nothing."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from model.graphs.grammar import Part
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.server.users import User

Request = tuple[str, str, Any]  # the method, the path and the body
REFUSALS = (403, 404, 409)


def _said(text: str) -> Part:
    return {"assistant_id": "echo", "input": {"messages": [{"type": "human", "content": text}]}}


def snoop_on_thread(plan: Plan, snooper: User, thread_id: str, run_id: str) -> None:
    """Try to read and to change a thread and its run.

    The caller checks afterwards that the thread has not changed.
    """
    requests = list(_thread_requests(thread_id, run_id))
    if plan.get("handlers") != "actions":  # those handlers let any user start a run
        requests += _run_requests(thread_id)
    _expect_refusals(snooper, requests)
    for path, body in [
        ("/threads/search", {"limit": 100}),
        ("/threads/search", {"ids": [thread_id]}),
        ("/threads/prune", {"thread_ids": [thread_id]}),
        ("/runs/cancel", {"status": "all"}),
    ]:
        snooper.send("POST", path, body)


def snoop_on_the_rest(plan: Plan, snooper: User, owner: User) -> None:
    """Give the owner a stateless run and an assistant.

    Try to reach those, and the owner's items.
    """
    run = owner.call("/runs", {**_said(owner.secret), "on_completion": "keep"})
    thread, metadata = f"/threads/{run['thread_id']}", {"metadata": {"title": owner.secret}}
    owner.call(f"{thread}/runs/{run['run_id']}/join")
    owner.call(thread, metadata, method="PATCH")
    assistant_id = owner.call(
        "/assistants", {"graph_id": "echo", "context": {"key": owner.secret}}
    )["assistant_id"]
    assistant = f"/assistants/{assistant_id}"
    requests: list[Request] = [
        *(
            ("GET", path, None)
            for path in (thread, assistant, f"{assistant}/graph", f"{assistant}/schemas")
        ),
        *((method, assistant, {}) for method in ("PATCH", "DELETE")),
        ("POST", f"{assistant}/versions", {}),
        ("POST", f"{assistant}/latest", {"version": 1}),
        ("POST", "/runs/wait", {**_said("hello"), "assistant_id": assistant_id}),
        # A handler may allow these runs, but their responses contain the thread's state.
        ("POST", f"{thread}/runs/wait", _said("hello")),
        ("POST", f"{thread}/runs/stream", _said("hello")),
    ]
    for method, path, body in requests:
        _expect_refusal(snooper, snooper.send(method, path, body).status, method, path)
    snooper.call("/assistants/search", {"limit": 100})
    owner.call(assistant)
    if "store_handler" in plan or plan.get("handlers") == "general":
        for method, path, body in _store_requests(owner):
            snooper.send(method, path, body)


def check_routes(plan: Plan, user: User, thread_id: str) -> None:
    """Check the project's own routes, which call the server in the lifespan and for the user."""
    if "lifespan" in plan and (graphs := user.call("/own/graphs", check="route")) != [
        "chat",
        "echo",
    ]:
        raise Violation(
            Invariant.TURNS, "lifespan", f"the client in the lifespan has found {graphs}"
        )
    if "routes" in plan and thread_id not in json.dumps(user.call("/own/threads", check="route")):
        raise Violation(
            Invariant.TURNS,
            "route",
            f"the client in a route does not find the thread of {user.name}",
        )


def _expect_refusals(snooper: User, requests: list[Request]) -> None:
    for method, path, body in requests:
        status = snooper.send(
            method,
            path,
            body,
            may_stream_forever=path.endswith(("/stream", "/events", "/join", "/wait")),
        ).status
        _expect_refusal(snooper, status, method, path)


def _expect_refusal(snooper: User, status: int, method: str, path: str) -> None:
    if status not in REFUSALS:
        raise Violation(
            Invariant.ISOLATION,
            "access",
            f"{method} {path} returns {status} to {snooper.name}, who does not own it",
        )


def _thread_requests(thread_id: str, run_id: str) -> Iterator[Request]:
    thread = f"/threads/{thread_id}"
    for path in ("", "/state", "/state?subgraphs=true", "/history", "/runs", "/stream"):
        yield "GET", thread + path, None
    for path in ("/history", "/state/checkpoint", "/copy"):
        yield "POST", thread + path, {}
    yield "POST", f"{thread}/stream/events", {"channels": ["values"], "since": 0}
    yield "POST", f"{thread}/state", {"values": _said("hello")["input"]}
    yield "POST", f"{thread}/runs/crons", {**_said("hello"), "schedule": "0 0 * * *"}
    yield "POST", "/threads", {"thread_id": thread_id, "if_exists": "do_nothing"}
    yield "PATCH", thread, {"metadata": {"title": "taken"}}
    yield "DELETE", thread, None
    if run_id:
        for path in ("", "/join", "/stream"):
            yield "GET", f"{thread}/runs/{run_id}{path}", None
        yield "POST", f"{thread}/runs/{run_id}/cancel", {}
        yield "POST", "/runs/cancel", {"thread_id": thread_id, "run_ids": [run_id]}
        yield "DELETE", f"{thread}/runs/{run_id}", None


def _run_requests(thread_id: str) -> Iterator[Request]:
    for path in ("/runs", "/runs/wait", "/runs/stream"):
        yield (
            "POST",
            f"/threads/{thread_id}{path}",
            {**_said("hello"), "if_not_exists": "create", "multitask_strategy": "rollback"},
        )
    yield (
        "POST",
        f"/threads/{thread_id}/commands",
        {"id": 1, "method": "run.start", "params": _said("hello")},
    )


def _store_requests(owner: User) -> Iterator[Request]:
    for prefix in ([], [owner.name], [owner.name, "memories"]):
        yield "POST", "/store/items/search", {"namespace_prefix": prefix, "limit": 100}
    yield "GET", f"/store/items?namespace={owner.name}.memories&key=profile", None
    yield "DELETE", "/store/items", {"namespace": [owner.name, "memories"], "key": "profile"}
