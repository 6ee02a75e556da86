# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Continues the cuts of recorded agents. journals/replay.py defines a cut."""

from __future__ import annotations

import contextlib
import pathlib
from typing import Any, NamedTuple

from journals.replay import Json, expect, load_module, new_client, store_cut

from hawserdb import Hawser, durable
from hawserdb.durable.run import Stopped

SOURCE, JOURNALS = "agents.py", "agents.json.gz"


class Outcome(NamedTuple):
    result: list[str]
    calls: list[str]
    answers: list[str]


class Program:
    """The workflows of one recording."""

    def __init__(self, source: pathlib.Path) -> None:
        module = load_module("recorded_agents", source)
        self.workflows: dict[str, Any] = module.WORKFLOWS
        self._calls, self._answer_to = module.CALLS, module.answer_to

    def finish(self, db: Hawser, name: str) -> Outcome:
        """Finish a run. Each execution follows the answer to one open question, if there is one."""
        self._calls.clear()
        answers = []
        for _ in range(5):
            status = durable.status(name, hawser=db)
            if status.state == "done":
                return Outcome(durable.result(name, hawser=db), sorted(self._calls), answers)
            if status.state == "waiting":
                question = next(iter(status.questions))
                answers.append(self._answer_to(question))
                self.answer(db, name, question, answers[-1])
            with contextlib.suppress(Stopped), db.agent(f"runs/{name}").claim(ttl=60) as own:
                self.workflows[name]._continue(own)
        raise AssertionError(f"the run does not end: {status}")

    def answer(self, db: Hawser, name: str, question: str, answer: str) -> None:
        durable.answer(name, answer, question=question, hawser=db)

    def continue_cut(self, url: str, name: str, journal: Json, number: int) -> None:
        """Finish a run from a cut, with exactly the calls and the answers that the cut lacks."""
        history = journal["cuts"][: number + 1]
        saved = "".join(version["state"] for cut in history for version in cut["saved"].values())
        with new_client(url) as db:
            store_cut(db, history)
            outcome = self.finish(db, name)
        calls = [call for call in journal["calls"] if call not in saved]
        answers = journal["answers"][history[-1]["actions"] :]
        where = f"{name}, cut {number}"
        expect(f"{where}: the result", outcome.result, journal["result"])
        expect(f"{where}: the calls", outcome.calls, calls)
        expect(f"{where}: the answers", sorted(outcome.answers), sorted(answers))
