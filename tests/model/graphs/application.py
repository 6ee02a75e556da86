# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Performs requests on a generated graph.

Servers, the reference and the checks share this code, and differ in their savers.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import importlib.util
import json
import pathlib
import threading
from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any

from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langgraph.runtime import RunControl
from langgraph.types import Command

from hawserdb.langgraph import HawserSaver
from model import clients
from model.graphs import kit
from model.graphs.grammar import Part


@dataclass(frozen=True)
class View:
    """The state of a thread, without its random ids."""

    messages: list[str]
    laps: int
    step: int | None
    next: list[str]
    questions: list[str]
    failed: list[str]

    @property
    def is_at_breakpoint(self) -> bool:
        return bool(self.next and not self.questions and not self.failed)


def config_of(request: Part) -> dict[str, Any]:
    """Return a config that contains only the id of a request's thread."""
    return {"configurable": {"thread_id": request["thread"]}}


def human_text(request: Part) -> str:
    """Return the text that a message or a correction adds to its thread."""
    if request["kind"] == "edit":
        return f"correction in event {request['number']}"
    return f"about {request['topic']} in event {request['number']}"


@functools.cache
def _loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def wait(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Run a coroutine on the event loop of this process."""
    return asyncio.run_coroutine_threadsafe(coroutine, _loop()).result()


class Application:
    """One version of the program, compiled with a saver."""

    def __init__(
        self, path: pathlib.Path, saver: Any, *, is_async: bool, rebuilds_context: bool = False
    ) -> None:
        spec: Any = importlib.util.spec_from_file_location("app", path)
        spec.loader.exec_module(module := importlib.util.module_from_spec(spec))
        self.graph, self._is_async = module.build(saver), is_async
        self._saver, self._rebuilds_context = saver, rebuilds_context
        self.control = RunControl()

    def options(self, config: Any) -> dict[str, Any]:
        """Return the arguments that the program adds when it resumes a run."""
        user = self._rebuilds_context and config["configurable"].get("user")
        return {"context": {"user": user} if user else None, "control": self.control}

    def view(self, request: Part) -> View:
        """Return the state of a request's thread."""
        state = self.graph.get_state(config_of(request))
        return View(
            messages=kit.texts(state.values.get("messages", [])),
            laps=state.values.get("laps", 0),
            step=(state.metadata or {}).get("step"),
            next=sorted(state.next),
            questions=sorted(str(question.value) for question in state.interrupts),
            failed=sorted(task.name for task in state.tasks if task.error),
        )

    def origins(self, request: Part) -> dict[str, dict[str, Any]]:
        """Describe the checkpoints from which a thread can run again, newest first.

        The values are their configs.
        """
        found: dict[str, dict[str, Any]] = {}
        for age, state in enumerate(self.graph.get_state_history(config_of(request))):
            # LangGraph runs from a newest fork or update in place, so a crash would mix the writes
            # of two runs.
            if state.next and (age or state.metadata["source"] not in ("fork", "update")):
                place = f"step {state.metadata['step']} before {sorted(state.next)}"
                found.setdefault(
                    f"{place} with {kit.texts(state.values.get('messages', []))}", state.config
                )
        return found

    def perform(self, request: Part) -> None:
        """Perform a request, and raise the graph's error if it fails."""
        kit.IN_REQUEST.set(True)
        config = config_of(request)
        if request["kind"] == "edit":
            self.graph.update_state(config, {"messages": self._edit(request)})
            return
        if "console" in request and isinstance(self._saver, HawserSaver):
            self._answer(request)
            return
        if request["kind"] == "regenerate":
            config = self.origins(request)[request["origin"]]
        config["configurable"] |= request.get("configurable", {})
        config |= {key: request[key] for key in ("metadata", "recursion_limit") if key in request}
        options = {key: request[key] for key in ("context", "durability") if key in request}
        options |= {
            f"interrupt_{side}": request[side] for side in ("before", "after") if request.get(side)
        }
        shows_updates = any(fault["at"] == "breakpoint" for fault in request.get("faults", []))
        (self._stream if shows_updates else self.invoke)(
            self.input_of(request), config, control=self.control, **options
        )

    def _answer(self, request: Part) -> None:
        """Answer as the console does, and resume the thread without the request's arguments."""
        agent = self._saver.agent(request["thread"])
        body = {"version": agent.show().head, "answer": self.input_of(request).resume}
        self._saver.hawser.call("POST", "answers/" + agent.name, body=json.dumps(body).encode())
        with contextlib.closing(self._saver.answered(self.graph)) as configs:
            config = next(
                each
                for each in configs
                if str(each["configurable"]["thread_id"]) == str(request["thread"])
            )
        self.invoke(None, config, **self.options(config))

    def has_old_answer(self, request: Part) -> bool:
        """Report whether the newest checkpoint keeps an answer without an id.

        LangGraph gives it to any further question.
        """
        writes = self._saver.get_tuple(
            self.graph.get_state(config_of(request)).config
        ).pending_writes
        return any(channel == "__resume__" and not task.strip("0-") for task, channel, _ in writes)

    def invoke(self, *arguments: Any, **options: Any) -> None:
        if self._is_async:
            wait(self.graph.ainvoke(*arguments, **options))
        else:
            self.graph.invoke(*arguments, **options)

    def _stream(self, *arguments: Any, **options: Any) -> None:
        """Run the graph as a server that shows its user a breakpoint as soon as it is reached."""

        def show(update: dict[str, Any]) -> None:
            if update.get("__interrupt__") == ():
                clients.send({"type": "breakpoint"})

        async def astream() -> None:
            async for update in self.graph.astream(*arguments, stream_mode="updates", **options):
                await asyncio.to_thread(show, update)

        if self._is_async:
            wait(astream())
        else:
            for update in self.graph.stream(*arguments, stream_mode="updates", **options):
                show(update)

    def input_of(self, request: Part) -> Any:
        """Return the input of the graph for a request."""
        if request["kind"] == "message":
            return {"messages": [HumanMessage(human_text(request))]}
        questions = (
            self.graph.get_state(config_of(request)).interrupts
            if request["kind"] == "continue"
            else ()
        )
        # For LangChain's middleware, whose questions are dicts.
        approval = {"decisions": [{"type": "approve"}]}
        answers = {
            each.id: f"yes to {each.value} in event {request['number']}"
            if isinstance(each.value, str)
            else approval
            for each in questions
        }
        if not answers:
            return None
        return Command(
            resume=answers if len(answers) > 1 or "by_id" in request else answers.popitem()[1]
        )

    def _edit(self, request: Part) -> list[Any]:
        if request["change"] == "correct":
            return [HumanMessage(human_text(request))]
        old = kit.last_answer(self.graph.get_state(config_of(request)).values.get("messages", []))
        text = f"<edited in event {request['number']}>"
        return [
            AIMessage(text, id=each.id)
            if request["change"] == "replace"
            else RemoveMessage(each.id)
            for each in old
        ]
