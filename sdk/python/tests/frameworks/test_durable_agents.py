# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The same agent in each framework, whose process is killed repeatedly."""

from __future__ import annotations

import concurrent.futures
import importlib
import os
import pathlib
import random
import re
import runpy
import threading
from typing import Any

import pytest
from forking import FRAMEWORKS, new_process
from outside import Outside, output, python
from seed import chosen_seed

from hawserdb import durable, testing
from hawserdb.durable._journal.journal import DIED

EXAMPLES = pathlib.Path(__file__).parents[2] / "examples"
CALLS = 6  # three model responses, two searches, and the tool call that needs approval


def work(framework: str, environment: dict[str, str], run: str) -> None:
    """Execute a run in a separate process."""
    os.environ.update(environment)
    importlib.import_module(framework).research.run(run, ttl=0.5)


@pytest.mark.parametrize("kills", [1, pytest.param(200, marks=pytest.mark.full)])
@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_repeats_nothing_that_was_recorded(
    hawser: testing.Server, outside: Outside, framework: str, kills: int
) -> None:
    """Kill each run's process during each of its calls, and again just after the call.

    New runs start until the number of kills is reached. All started runs are finished.
    """
    environment = {name: os.environ[name] for name in ("HAWSER_URL", "TEST_SERVER")}
    processes: dict[str, Any] = {}
    killed: list[str] = []
    seed = chosen_seed()

    def kill(path: str) -> None:
        process = processes[path.rpartition("/")[0]]
        if outside.calls[path] == 1:
            killed.append(path)
            process.kill()
        elif outside.calls[path] == 2:
            killed.append(path)
            delay = random.Random(f"{seed} {path}").uniform(0, 0.05)
            threading.Timer(delay, process.kill).start()

    def live(run: str) -> None:
        while True:
            process = processes[run] = new_process(work, framework, environment, run)
            process.start()
            while process.is_alive():
                version = (
                    hawser.agent(f"runs/{run}").show().version
                    if outside.calls[f"{run}/researcher: answer 1"]
                    else None
                )
                if version and version.labels["run"] == "waiting":
                    # Two searches that are both killed twice can make five deaths in a row, which
                    # set the run aside.
                    for question, kept in hawser.agent(f"runs/{run}").load()["questions"].items():
                        if "answer" not in kept:
                            durable.answer(
                                run,
                                "again" if question == DIED else "yes",
                                question=question,
                                hawser=hawser,
                            )
                process.join(0.05)
            if process.exitcode == 0:
                return

    outside.hook = kill
    runs: list[str] = []
    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        while len(killed) < kills:
            some = [f"{framework}-{kills}-{len(runs) + i}" for i in range(1 if kills == 1 else 4)]
            list(threads.map(live, some))
            runs += some
    module = importlib.import_module(framework)
    assert {module.research.result(run, hawser=hawser) for run in runs} == {
        "found 7, 7, published 7"
    }
    assert outside.repeated == []
    assert len(outside.calls) == CALLS * len(runs)
    print(  # noqa: T201
        f"{framework}: {len(killed)} kills, {len(runs)} runs, "
        f"{outside.calls.total() - len(outside.calls)} calls repeated"
    )


@pytest.mark.parametrize("framework", ["langchain", "pydantic_ai"])
def test_the_example_asks_its_model_once(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch, framework: str
) -> None:
    """The second execution replays everything from the record."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    first, second = (output(python(f"durable_{framework}.py", folder=EXAMPLES)) for _ in range(2))
    # The tools print at once, and their lines may mix.
    said = ["the model is asked", "searching for", "ropes", "knots"]
    assert [first.count(text) for text in said] == [2, 2, 2, 2]
    assert first.endswith(second)
    assert second.strip() == "facts about ropes and facts about knots"


def test_the_guides_run(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the programs of the manual with the agents of the examples."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "guides")
    guide = (EXAMPLES.parents[2] / "docs/durable-agents.md").read_text()
    programs = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    for framework in ("langchain", "pydantic_ai"):
        example = runpy.run_path(str(EXAMPLES / f"durable_{framework}.py"))
        names: dict[str, Any] = {"agent": example.get("agent"), "tools": [example["search"]]}
        if framework == "langchain":
            names["model"] = example["Scripted"]()
        [program] = [found for found in programs if f"hawserdb.{framework}" in found]
        exec(program, names)
        answer = names["research"].run(framework, "What?")
        assert answer == "facts about ropes and facts about knots"
