# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the request for a run, and adds the run to its thread."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import cast

from starlette.exceptions import HTTPException

from ....aio import AsyncAgent
from .._access.auth import ANY, AuthFilter, Caller
from .._common import traces
from .._common.wire import Fields, Json, checked, exact, listed, new_id, pick
from .._graph.changes import GraphChanged
from .._graph.lifecycle import LIFECYCLE, check_lifecycle
from .._project.headers import merge_headers, split_headers
from .._schema.assistant import StoredAssistant
from .._schema.cron import StoredCron
from .._schema.run import (
    MultitaskStrategy,
    RunOutcome,
    RunProtocol,
    RunRequest,
    StoredRun,
    has_ended,
    is_answer,
)
from .._schema.thread import (
    RunEntry,
    StoredThread,
    ThreadOverrides,
    ThreadTtl,
    cancelled,
    entry_of,
    is_cancelled,
)
from .._storage.records import retried
from .._storage.run_tags import thread_tags
from . import assistants, threads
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
    LIFECYCLE,
}
REPEATABLE: Fields = {  # the options that a cron also has
    "assistant_id": str,
    "input": object,
    **dict.fromkeys(("metadata", "config", "context"), dict),
    **dict.fromkeys(("stream_subgraphs", "stream_resumable", "checkpoint_during"), bool),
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
# The minutes in which a client can still fetch the result of a stateless run.
STATELESS_TTL: ThreadTtl = {"ttl": 10, "strategy": "delete"}


def _checked_command(options: Json) -> Json:
    """Return the command of a run, which is empty if the run has none."""
    given = checked(options.get("command", {}), {**COMMAND, **IGNORED}, within="command")
    command = pick(given, COMMAND)
    for target in listed(command.get("goto", [])):
        if isinstance(target, dict):
            checked(
                target, {"node": str, "input": object}, required=["node"], within="command.goto"
            )
    if command and "resume" not in command and options.get("input"):
        raise HTTPException(
            422,
            "input and a command without resume exclude each other; "
            "put the values into command.update",
        )
    return command


def _checked_checkpoint(options: Json, config: Json) -> Json:
    """Return the keys that select a run's first checkpoint. The options override the config."""
    named = pick(config.get("configurable", {}), ["checkpoint_id"])
    from_config = checked(named, CREATE, within="config.configurable")
    checkpoint = checkpoint_in({**from_config, **options})
    if "checkpoint_ns" in checkpoint:
        raise HTTPException(
            422,
            "checkpoint.checkpoint_ns is not supported for runs; "
            "start at a checkpoint of the root graph",
        )
    return checkpoint


def _checked_request(options: Json, assistant: StoredAssistant) -> Json:
    """Return the options of a run, merged with those of its assistant."""
    check_lifecycle(options)
    own = checked(options.get("config", {}), CONFIG, within="config")
    base = assistant["config"]
    command = _checked_command(options)
    if not 0 <= options.get("after_seconds", 0) <= MAX_DELAY:
        raise HTTPException(422, f"after_seconds must be from 0 to {MAX_DELAY}")
    merged = {
        name: {**base.get(name, {}), **own.get(name, {})} for name in ("configurable", "metadata")
    }
    thread_tags(merged)  # raises an error for invalid tags
    return {
        **options,
        "config": {**base, **own, **merged},
        "context": {**assistant["context"], **options.get("context", {})},
        "command": command,
        "checkpoint": _checked_checkpoint(options, own),
    }


@dataclass
class Admitted:
    """A run with its thread, and the caller's filter for that thread."""

    run: StoredRun
    thread: StoredThread
    allowed: AuthFilter


class Admission:
    """One request for a run. A request with the ``run_id`` of an earlier request starts nothing."""

    _agent: AsyncAgent
    _thread: StoredThread
    _allowed: AuthFilter

    def __init__(
        self,
        backend: Backend,
        caller: Caller,
        thread_id: str | None,
        options: Json,
        run_id: str = "",
        *,
        cron: tuple[AsyncAgent, StoredCron] | None = None,
    ) -> None:
        self._backend = backend
        self._records = backend.records
        self._caller = caller
        self._options = options
        self._cron = cron
        self._run_id = run_id or new_id()
        self._thread_id = thread_id or self._run_id
        self._is_stateless = not thread_id
        self._may_exist = bool(run_id)  # whether an earlier request may have created the run
        self._is_saved = False  # whether the run's record exists
        self._old_breakpoints: list[str] = []
        self._strategy: MultitaskStrategy = options.get("multitask_strategy", "enqueue")
        self._run_agent = self._records.agent("runs", self._thread_id, self._run_id)
        if thread_id and options.get("on_completion") == "delete":
            raise HTTPException(422, "on_completion can delete only the thread of a stateless run")

    async def admit(self, protocol: RunProtocol = "run", *, reads: bool = False) -> Admitted:
        """Authorize and save the run, and wake a worker.

        ``reads`` means that the response contains state or events.
        """
        run = await self._authorize(protocol)
        self._caller = self._caller.with_run(run["metadata"])
        if reads:
            readable = await self._caller.authorize("threads.read", {"thread_id": self._thread_id})
            self._allowed = replace(self._allowed, also=readable)
        is_cron = self._cron is not None
        with traces.starting(
            run["graph_id"], self._thread_id, self._run_id, is_cron=is_cron
        ) as trace:
            if trace:
                run["trace"] = trace
            await self._save(run)
        return Admitted(run, self._thread, self._allowed)

    async def _save(self, run: StoredRun) -> None:
        await self._open_thread()
        request = run["request"]
        checkpoint = request["checkpoint"]
        answers = await self._bind_answers(run)
        run["position"] = await stream_position(self._records, self._thread_id)
        entry = RunEntry(run_id=self._run_id, position=run["position"], answers=answers)
        if delay := self._options.get("after_seconds"):
            entry["not_before"] = self._records.now() + delay

        async def reload() -> None:
            attempt = self._thread["attempt"]
            await self._load()
            if self._thread["attempt"] != attempt and is_answer(request["command"]):
                request["checkpoint"] = checkpoint  # the first binding has removed it
                await self._bind_answers(run)  # another run may have answered the question

        try:
            await retried(lambda: self._append(run, entry), reload)
        except HTTPException:
            if self._run_agent.head and not self._may_exist:
                await self._run_agent.delete()
            raise

    async def _authorize(self, protocol: RunProtocol) -> StoredRun:
        """Call the authorization handler, which may change the request. Return the new record."""
        options = self._options
        assistant = await self._assistant()
        value: Json = {
            "run_id": self._run_id,
            "thread_id": self._thread_id,
            "assistant_id": assistant["assistant_id"],
            "status": "pending",
            "multitask_strategy": self._strategy,
            "metadata": options.get("metadata", {}),
            "kwargs": _checked_request(options, assistant),
            "prevent_insert_if_inflight": self._strategy == "reject",
            "if_not_exists": options.get("if_not_exists", "reject"),
            "after_seconds": options.get("after_seconds", 0),
        }
        headers = merge_headers(value["kwargs"], self._caller.headers)
        self._allowed = await self._caller.authorize("threads.create_run", value)
        request = cast("RunRequest", exact(value["kwargs"], "the run"))
        return {
            "run_id": self._run_id,
            "thread_id": self._thread_id,
            "assistant_id": assistant["assistant_id"],
            "status": "pending",
            "multitask_strategy": self._strategy,
            "metadata": value["metadata"],
            "request": split_headers(request, headers),
            "user": self._caller.stored_user,
            "is_by_server": self._caller.is_server,
            "graph_id": assistant["graph_id"],
            "protocol": protocol,
            "created_at": self._records.timestamp(),
            "updated_at": self._records.timestamp(),
        }

    async def _assistant(self) -> StoredAssistant:
        """Return the run's assistant. A cron can name a graph that only other processes have."""
        if not self._cron:
            return await assistants.for_run(self._backend, self._caller, self._options)
        _, cron = self._cron
        graph = cron.get("graph_id", self._options["assistant_id"])
        default = self._backend.project.assistants.of_graph(graph)
        if default["assistant_id"] == cron["assistant_id"]:
            return default
        assistant = await assistants.for_run(self._backend, self._caller, self._options)
        is_foreign = assistant.get("user_id") not in (None, cron.get("user_id"))
        if cron.get("has_own_assistant") and is_foreign:
            raise HTTPException(
                403, "another user has replaced its assistant; its creator must update the cron"
            )
        return assistant

    async def _load(self) -> None:
        self._agent, self._thread = await self._records.get_thread(self._thread_id, self._allowed)

    async def _open_thread(self) -> None:
        try:
            await self._load()
        except HTTPException:
            if not self._is_stateless and self._options.get("if_not_exists") != "create":
                raise
            await self._create_thread()
            await self._load()

    async def _create_thread(self) -> None:
        """Create the run's thread, with the metadata that the caller's filters require."""
        metadata = {**(self._allowed.also or ANY).equal, **self._allowed.equal}
        sources = {}
        if self._cron:
            agent, cron = self._cron
            metadata["cron_id"] = cron["cron_id"]
            sources[agent] = cron
        options = {"thread_id": self._thread_id, "if_exists": "do_nothing", "metadata": metadata}
        overrides: ThreadOverrides = {}
        if self._is_stateless and self._options.get("on_completion") != "keep":
            overrides = {"is_stateless": True, "ttl": STATELESS_TTL}
        await threads.add(self._backend, self._caller, options, overrides, sources)

    async def _bind_answers(self, run: StoredRun) -> list[str]:
        """Address an answer to the question that is open now, so that it reaches no later question.

        Return the ids of the answered questions.
        """
        request, thread = run["request"], self._thread
        command, checkpoint = request["command"], request["checkpoint"]
        # In the thread protocol, the input for an interrupted thread is the answer.
        input_may_answer = (
            run["protocol"] == "thread"
            and thread["status"] == "interrupted"
            and "input" in request
            and not checkpoint
            and not await self._cannot_continue()
        )
        if not is_answer(command) and not input_may_answer:
            return [BREAKPOINT] if await self._approves_breakpoint(request) else []
        with_graph: StoredThread = {**thread, "graph_id": run["graph_id"]}
        async with reading(self._backend, with_graph, self._caller) as reader:
            state = await reader.state()
            is_other_graph = run["graph_id"] != thread.get("graph_id", run["graph_id"])
            if is_other_graph and not reader.graph.nodes.keys() >= set(state.next):
                state = state._replace(next=(), tasks=(), interrupts=())
            ids = list(await open_questions(reader, state))
        if not is_answer(command):
            if used_questions(thread, state).issuperset(ids):
                return []
            command["resume"] = request.pop("input")
        drop_repeated_input(request, state)
        return bind(request, thread, state, ids)

    async def _last_outcome(self) -> RunOutcome | None:
        if not (ended := self._thread["ended"]):
            return None
        _, last = await self._records.find_run(self._thread_id, ended[-1]["run_id"])
        return last.get("outcome") if last else None

    async def _cannot_continue(self) -> bool:
        """Report whether the last run has lacked its code, or has stopped at an ignored answer."""
        outcome = await self._last_outcome()
        if not outcome:
            return False
        ignored = self._thread.get("ignored_answer")
        if ignored and ignored["checkpoint_id"] == outcome.get("checkpoint_id"):
            return True
        error = outcome.get("error")
        return error is not None and error["error"] == GraphChanged.__name__

    async def _approves_breakpoint(self, request: RunRequest) -> bool:
        """Report whether a request continues from the newest checkpoint, or from a breakpoint."""
        if not passes_breakpoint(request):
            return False
        self._old_breakpoints = await self._unlisted_breakpoints()
        breakpoints = self._thread.get("breakpoints", self._old_breakpoints)
        checkpoint = request["checkpoint"]
        return not checkpoint or checkpoint.get("checkpoint_id") in breakpoints

    async def _unlisted_breakpoints(self) -> list[str]:
        """Return the breakpoint at which an old thread waits, if there is one.

        Such a thread lacks ``breakpoints``, so this reads the outcome of the last run.
        """
        thread = self._thread
        lists_breakpoints = "breakpoints" in thread
        if lists_breakpoints or thread["status"] != "interrupted":
            return []
        outcome = await self._last_outcome()
        if not outcome:
            return []
        is_at_breakpoint = outcome.get("is_paused") and not outcome["interrupts"]
        return [outcome["checkpoint_id"]] if is_at_breakpoint else []

    def _check_queue(self, entry: RunEntry) -> None:
        """Raise an error if the thread's open runs exclude a new run."""
        others = self._thread["open"]
        if self._strategy == "reject" and not all(map(is_cancelled, others)):
            raise HTTPException(
                409,
                f"thread {self._thread_id} has an unfinished run, and multitask_strategy is reject",
            )
        if any(key in other["answers"] for other in others for key in entry["answers"]):
            raise HTTPException(409, "another run already answers this interrupt")
        if len(others) >= MAX_OPEN:
            raise HTTPException(
                429,
                f"thread {self._thread_id} has {MAX_OPEN} unfinished runs; "
                "wait for them, or cancel them",
            )

    async def _append(self, run: StoredRun, entry: RunEntry) -> None:
        """Save the run, and then list it in its thread.

        Raise Conflict if the thread has changed.
        """
        thread = self._thread
        if self._may_exist:
            self._run_agent, earlier = await self._records.find_run(self._thread_id, self._run_id)
            if (earlier and has_ended(earlier)) or entry_of(thread, self._run_id):
                return
            self._is_saved = earlier is not None
        self._check_queue(entry)
        others = thread["open"]
        if self._strategy in ("interrupt", "rollback"):
            others = [cancelled(other, self._strategy) for other in others]
        if not self._is_saved:  # the record counts only once its thread lists it
            await self._records.create_run(self._agent, thread, self._run_agent, run)
            self._is_saved = True
        thread["metadata"] |= {"graph_id": run["graph_id"], "assistant_id": run["assistant_id"]}
        tags = thread_tags(run["request"]["config"])
        self._caller.attribution.as_contribution(tags).add_to(thread, thread["metadata"])
        thread["open"] = [*others, entry]
        thread["status"] = "busy"
        thread.setdefault("graph_id", run["graph_id"])
        if self._old_breakpoints:
            thread.setdefault("breakpoints", self._old_breakpoints)
        self._allowed.check_write(thread)
        await self._records.save_and_wake(self._agent, thread)
