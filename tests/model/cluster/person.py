# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A person who answers the questions of runs, and often sends an answer twice."""

from __future__ import annotations

import contextlib
import decimal
import itertools
import json
import threading
from collections.abc import Container
from concurrent.futures import Future
from typing import Any
from unittest import mock

from hawserdb import Hawser, HawserError, durable
from hawserdb._tasks.calls import in_thread
from model.cluster.history import World
from model.cluster.programs import Line, show

NUMBER = "Number for "  # the prefix of the programs' questions


class SlowAnswer:
    """A call of ``durable.answer`` without ``question``, delayed after it has read the run."""

    def __init__(self, run: str, value: Any, hawser: Hawser) -> None:
        has_read, self._released = threading.Event(), threading.Event()
        agent = hawser.agent(f"runs/{run}")

        def claim(**options: Any) -> Any:
            has_read.set()
            self._released.wait()
            return agent.claim(**options)

        client = mock.Mock(Hawser, wraps=hawser)
        client.agent.return_value = mock.Mock(wraps=agent, claim=claim)
        self._call: Future[None] = in_thread(lambda: durable.answer(run, value, hawser=client))
        self._call.add_done_callback(lambda _: has_read.set())
        has_read.wait()

    def finish(self) -> None:
        self._released.set()
        with contextlib.suppress(HawserError):
            self._call.result()


class Person:
    def __init__(self, world: World, hawser: Hawser, exited: Container[int]) -> None:
        self.world, self.hawser, self.exited = world, hawser, exited
        self._numbers = itertools.count()
        # The last question of each run, and its answer.
        self._last: dict[str, tuple[str, Line]] = {}
        self._slow: dict[str, SlowAnswer] = {}

    def answer(self, run: str, state: dict[str, Any]) -> None:
        """Answer the open questions of a run.

        Before that, deliver duplicates of its last answer.
        """
        questions = [text for text, asked in state["questions"].items() if "answer" not in asked]
        if questions:
            self._send_duplicates(run)
        for question in questions:
            with self.world.lock:
                value = self._decide(run, question, state)
                is_first = (
                    question.startswith(NUMBER)
                    and len(self.world.runs[run][question.removeprefix(NUMBER)].answers) == 1
                )
            if is_first:
                self._last[run] = question, value
                if len(questions) == 1:
                    self._slow[run] = SlowAnswer(run, value, self.hawser)
            if value is not None:
                # A late outcome or a fault came first; the run asks again if it must.
                with contextlib.suppress(HawserError):
                    durable.answer(run, value, question=question, hawser=self.hawser)
                    self.world.count("answers")

    def close(self) -> None:
        for slow in self._slow.values():
            slow.finish()

    def _send_duplicates(self, run: str) -> None:
        """Send duplicates while a later question is open.

        Each answer is unique, so the checks find a misdirected one.
        """
        if slow := self._slow.pop(run, None):
            slow.finish()
            self.world.count("delayed duplicate answers")
        if last := self._last.pop(run, None):
            with contextlib.suppress(HawserError):
                durable.answer(run, last[1], question=last[0], hawser=self.hawser)
            self.world.count("repeated answers")

    def _decide(self, run: str, question: str, state: dict[str, Any]) -> Any:
        """Return a question's answer, or None to wait because a live process has the outcome."""
        histories = self.world.runs[run]
        if question.startswith(NUMBER):
            line = Line(decimal.Decimal(next(self._numbers)), (1,))
            histories[question.removeprefix(NUMBER)].answers.append(show(line))
            return line
        if question.startswith("The run was set aside"):
            return "again"
        if question.startswith("The run has failed"):
            error = question.removeprefix("The run has failed: ").removesuffix(". Try it again?")
            sources = [
                history
                for history in histories.values()
                if any(seen.split(" (")[0] == error for seen in history.seen)
            ]
            assert len(sources) == 1, f"{run}: no step has raised the error of: {question}"
            sources[0].retries.add((error, json.dumps(state["steps"])))
            return "again"
        assert question.endswith("Answer with its result, or: again"), (
            f"{run} needs a person: {question}\n{state['steps']}"
        )
        key = question.split("'")[1]
        history, attempt = histories[key], state["steps"][key].get("began")
        call = next((call for call in history.calls if call.attempt == attempt), None)
        if "has happened" in question:
            assert call, f"{run}: {question}"
            assert call.end == "unrecordable", f"{run}: {question}"
        elif call:
            is_coroutine = history.node["client"] != "blocking" or history.node["decorated"]
            if call.pid not in self.exited and not (
                is_coroutine and history.node["policy"]["timeout"]
            ):
                # A timeout cancels a coroutine, but any other call records its outcome late.
                return None
            history.doubts.append(call)
        if call and call.receipt % 2:
            history.answers.append(show(result := [call.receipt, {"by a person"}]))
            return result
        history.retries.add(attempt)
        return "again"
