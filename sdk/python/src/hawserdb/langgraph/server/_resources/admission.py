# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the request for a run, and adds the run to its thread."""

from __future__ import annotations

from dataclasses import dataclass, replace

from starlette.exceptions import HTTPException

from ....aio import AsyncAgent
from .._access.auth import ANY, Caller, Filter
from .._common import traces
from .._common.wire import Fields, Json, checked, exact, listed, new_id, pick
from .._graph.lifecycle import LIFECYCLE, check_lifecycle
from .._project.headers import merge_headers, split_headers
from .._storage.records import retried, thread_tags
from . import assistants as _assistants
from . import threads as _threads
from .answers import bind, drop_repeated_input, open_questions, passes_breakpoint, used_questions
from .assistants import CONFIG
from .backend import Backend
from .feed import stream_position
from .state import BREAKPOINT, checkpoint_in, reading

MODES = {
    "values",
    "updates",
    "messages",
    "messages-tuple",
    "custom",
    "tools",
    "tasks",
    "checkpoints",
    "debug",
    "events",
}
MODES |= {LIFECYCLE}
REPEATABLE: Fields = {  # the options that a cron also has
    "assistant_id": str,
    "input": object,
    **dict.fromkeys(("metadata", "config", "context"), dict),
    **dict.fromkeys(
        ("stream_subgraphs", "stream_resumable", "checkpoint_during"), bool
    ),  # every stream is resumable
    "interrupt_before": ({"*"}, [str]),
    "interrupt_after": ({"*"}, [str]),
    "stream_mode": (MODES, [MODES]),
    "durability": {"sync", "async", "exit"},
    "multitask_strategy": {"enqueue", "reject", "interrupt", "rollback"},
}
CREATE: Fields = {
    **REPEATABLE,
    "command": dict,
    "strict_resume": bool,
    "checkpoint": dict,
    "checkpoint_id": str,
    "if_not_exists": {"create", "reject"},
    "on_completion": {"delete", "keep"},
    "after_seconds": (int, float),
}
COMMAND: Fields = {"resume": object, "update": (dict, list), "goto": (str, dict, [(str, dict)])}
IGNORED: Fields = {"interruptEvent": object}  # CopilotKit repeats the question in its command
MAX_OPEN = 100  # unfinished runs of a thread
MAX_DELAY = 365 * 86400  # seconds
STATELESS_TTL = {
    "ttl": 10,
    "strategy": "delete",
}  # minutes in which a client can still fetch the result


def _checked_request(options: Json, assistant: Json) -> Json:
    """Return the options of a run, merged with those of its assistant."""
    check_lifecycle(options)
    own, base = checked(options.get("config", {}), CONFIG, within="config"), assistant["config"]
    command = pick(
        checked(options.get("command", {}), {**COMMAND, **IGNORED}, within="command"), COMMAND
    )
    for target in listed(command.get("goto", [])):
        if isinstance(target, dict):
            checked(
                target, {"node": str, "input": object}, required=["node"], within="command.goto"
            )
    if command and "resume" not in command and options.get("input"):
        raise HTTPException(
            422,
            "input and a command without resume exclude each other; put the values into command.update",
        )
    if not 0 <= options.get("after_seconds", 0) <= MAX_DELAY:
        raise HTTPException(422, f"after_seconds must be from 0 to {MAX_DELAY}")
    merged = {
        name: {**base.get(name, {}), **own.get(name, {})} for name in ("configurable", "metadata")
    }
    thread_tags(merged)
    fork = checked(
        pick(own.get("configurable", {}), ["checkpoint_id"]), CREATE, within="config.configurable"
    )
    if "checkpoint_ns" in (checkpoint := checkpoint_in({**fork, **options})):
        raise HTTPException(
            422,
            "checkpoint.checkpoint_ns is not supported for runs; start at a checkpoint of the root graph",
        )
    context = {**assistant["context"], **options.get("context", {})}
    return {
        **options,
        "config": {**base, **own, **merged},
        "context": context,
        "command": command,
        "checkpoint": checkpoint,
    }


@dataclass
class Admitted:
    """A run with its thread, and the caller's filter for that thread."""

    run: Json
    thread: Json
    allowed: Filter


class Admission:
    """One request for a run. A request with the ``run_id`` of an earlier request starts nothing."""

    _agent: AsyncAgent
    _thread: Json
    _allowed: Filter

    def __init__(
        self,
        backend: Backend,
        caller: Caller,
        thread_id: str | None,
        options: Json,
        run_id: str = "",
        *,
        cron: tuple[AsyncAgent, Json] | None = None,
    ) -> None:
        self._cron, self._is_saved = cron, False
        self._old_breakpoints: list[str] = []
        self._backend, self._records, self._caller, self._options = (
            backend,
            backend.records,
            caller,
            options,
        )
        self._run_id, self._may_exist = run_id or new_id(), bool(run_id)
        self._thread_id, self._is_stateless = thread_id or self._run_id, not thread_id
        self._strategy = options.get("multitask_strategy", "enqueue")
        self._run_agent = self._records.agent("runs", self._thread_id, self._run_id)
        if thread_id and options.get("on_completion") == "delete":
            raise HTTPException(422, "on_completion can delete only the thread of a stateless run")

    async def admit(self, protocol: str = "run", *, reads: bool = False) -> Admitted:
        """Authorize and save the run, and wake a worker. ``reads`` means that the response contains state or events."""
        run = await self._authorize(protocol)
        if reads:
            self._allowed = replace(
                self._allowed,
                also=await self._caller.authorize("threads.read", {"thread_id": self._thread_id}),
            )
        is_cron = self._cron is not None
        with traces.starting(
            run["graph_id"], self._thread_id, self._run_id, is_cron=is_cron
        ) as trace:
            if trace:
                run["trace"] = trace
            await self._save(run)
        return Admitted(run, self._thread, self._allowed)

    async def _save(self, run: Json) -> None:
        await self._open_thread()
        checkpoint = run["request"]["checkpoint"]
        answers = await self._bind_answers(run)
        run["position"] = await stream_position(self._records, self._thread_id)
        entry = {**pick(run, ("run_id", "position")), "answers": answers}
        if delay := self._options.get("after_seconds"):
            entry["not_before"] = self._records.now() + delay

        async def reload() -> None:
            attempt = self._thread["attempt"]
            await self._load()
            if self._thread["attempt"] != attempt and "resume" in run["request"]["command"]:
                run["request"]["checkpoint"] = checkpoint  # the first binding has removed it
                await self._bind_answers(run)  # another run may have answered the question

        try:
            await retried(lambda: self._append(run, entry), reload)
        except HTTPException:
            if self._run_agent.head and not self._may_exist:
                await self._run_agent.delete()
            raise

    async def _authorize(self, protocol: str) -> Json:
        options = self._options
        assistant = await _assistants.for_run(self._backend, self._caller, options)
        run: Json = {
            "run_id": self._run_id,
            "thread_id": self._thread_id,
            "assistant_id": assistant["assistant_id"],
        }
        run |= {
            "status": "pending",
            "multitask_strategy": self._strategy,
            "metadata": options.get("metadata", {}),
        }
        value = {
            **run,
            "kwargs": _checked_request(options, assistant),
            "prevent_insert_if_inflight": self._strategy == "reject",
        }
        value |= {
            "if_not_exists": options.get("if_not_exists", "reject"),
            "after_seconds": options.get("after_seconds", 0),
        }
        headers = merge_headers(value["kwargs"], self._caller.headers)
        self._allowed = await self._caller.authorize("threads.create_run", value)
        request = split_headers(exact(value["kwargs"], "the run"), headers)
        run |= {"metadata": value["metadata"], "request": request, **self._caller.stored()}
        return {
            **run,
            "graph_id": assistant["graph_id"],
            "protocol": protocol,
            "created_at": self._records.timestamp(),
            "updated_at": self._records.timestamp(),
        }

    async def _load(self) -> None:
        self._agent, self._thread = await self._records.get(
            "threads", self._thread_id, self._allowed
        )

    async def _open_thread(self) -> None:
        try:
            await self._load()
        except HTTPException:
            if not self._is_stateless and self._options.get("if_not_exists") != "create":
                raise
            metadata = {**(self._allowed.also or ANY).equal, **self._allowed.equal}
            metadata |= pick(self._cron[1], ["cron_id"]) if self._cron else {}
            options = {
                "thread_id": self._thread_id,
                "if_exists": "do_nothing",
                "metadata": metadata,
            }
            is_temporary = self._is_stateless and self._options.get("on_completion") != "keep"
            fields = {"is_stateless": True, "ttl": STATELESS_TTL} if is_temporary else {}
            await _threads.add(
                self._backend,
                self._caller,
                options,
                dict([self._cron]) if self._cron else None,
                **fields,
            )
            await self._load()

    async def _bind_answers(self, run: Json) -> list[str]:
        """Address an answer to the question that is open now, so that it reaches no later question. Return the questions' ids."""
        request, thread = run["request"], self._thread
        command, checkpoint = request["command"], request["checkpoint"]
        # In the thread protocol, the input for an interrupted thread is the answer.
        may_answer = (
            run["protocol"] == "thread"
            and thread["status"] == "interrupted"
            and "input" in request
            and not checkpoint
        )
        if "resume" not in command and not may_answer:
            if not passes_breakpoint(request):
                return []
            self._old_breakpoints = await self._unlisted_breakpoints()
            stops = thread.get("breakpoints", self._old_breakpoints)
            return (
                [BREAKPOINT] if not checkpoint or checkpoint.get("checkpoint_id") in stops else []
            )
        async with reading(
            self._backend, {**thread, "graph_id": run["graph_id"]}, self._caller
        ) as reader:
            state = await reader.state()
            ids = list(await open_questions(reader, state))
        if may_answer and "resume" not in command:
            if used_questions(thread, state).issuperset(ids):
                return []
            command["resume"] = request.pop("input")
        drop_repeated_input(request, state)
        return bind(request, thread, state, ids)

    async def _unlisted_breakpoints(self) -> list[str]:
        """Return the checkpoint at whose breakpoint the thread waits, if release 0.4.0 has ended that run, and listed no stop."""
        thread = self._thread
        if "breakpoints" in thread or thread["status"] != "interrupted" or not thread["ended"]:
            return []
        _, last = await self._records.find("runs", self._thread_id, thread["ended"][-1]["run_id"])
        outcome = last.get("outcome", {})
        return (
            [outcome["checkpoint_id"]]
            if outcome.get("is_paused") and not outcome["interrupts"]
            else []
        )

    async def _append(self, run: Json, entry: Json) -> None:
        thread, others = self._thread, self._thread["open"]
        if self._may_exist:
            self._run_agent, earlier = await self._records.find(
                "runs", self._thread_id, self._run_id
            )
            if "outcome" in earlier or any(other["run_id"] == self._run_id for other in others):
                return
            self._is_saved = bool(earlier)
        if others and self._strategy == "reject":
            raise HTTPException(
                409,
                f"thread {self._thread_id} has an unfinished run, and multitask_strategy is reject",
            )
        if any(key in other["answers"] for other in others for key in entry["answers"]):
            raise HTTPException(409, "another run already answers this interrupt")
        if len(others) >= MAX_OPEN:
            raise HTTPException(
                429,
                f"thread {self._thread_id} has {MAX_OPEN} unfinished runs; wait for them, or cancel them",
            )
        if self._strategy in ("interrupt", "rollback"):
            others = [{"cancel": self._strategy, **other} for other in others]
        if not self._is_saved:  # the record counts only once its thread lists it
            await self._records.create_run(self._agent, thread, self._run_agent, run)
            self._is_saved = True
        thread["metadata"] |= pick(run, ("graph_id", "assistant_id"))
        thread.update(open=[*others, entry], status="busy")
        thread.setdefault("graph_id", run["graph_id"])
        if self._old_breakpoints:
            thread.setdefault("breakpoints", self._old_breakpoints)
        self._allowed.check_write(thread)
        await self._records.save_and_wake(self._agent, thread)
