# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import time
from typing import Any

import orders
import pytest
from outside import Outside, captured_stderr, command, output, python, working
from seed import chosen_seed
from wait import until

from hawserdb import Hawser, Invalid, NotFound, durable, testing
from hawserdb.durable.run import Stopped
from hawserdb.durable.workflow import WorkflowFunction


def status(hawser: testing.Server, run: str) -> str:
    version = hawser.agent(f"runs/{run}").show().version
    return version.labels["run"] if version else ""


def questions(hawser: testing.Server, run: str) -> list[str]:
    return [
        text
        for text, asked in hawser.agent(f"runs/{run}").load()["questions"].items()
        if "answer" not in asked
    ]


def test_repeats_no_recorded_step_when_killed(hawser: testing.Server, outside: Outside) -> None:
    """Kill the worker that made the last call, at a random moment.

    HAWSER_KILLS sets the number of kills.
    """
    kills = int(os.environ.get("HAWSER_KILLS", "4"))
    seed = chosen_seed()
    rng = random.Random(seed)
    # So that some kills hit a call in flight. A delay does not depend on the order of the calls.
    outside.hook = lambda path: time.sleep(random.Random(f"{seed} {path}").uniform(0, 0.02))
    runs: dict[str, WorkflowFunction] = {}
    work = ("work", "orders", "--threads", "4", "--ttl", "1")
    workers = {worker.pid: worker for worker in (command(*work), command(*work))}
    try:
        for _ in range(kills):
            for workflow in (orders.chain, orders.crew):
                run = f"kills/{len(runs)}"
                workflow.start(run, 8)
                runs[run] = workflow
            target = outside.calls.total() + rng.randint(1, 25)
            until(
                lambda target=target: outside.calls.total() >= target and outside.caller in workers
            )
            # Picks a random point of the run; waits for nothing.
            time.sleep(rng.uniform(0, 0.03))
            with workers.pop(outside.caller) as killed:
                killed.kill()
            worker = command(*work)
            workers[worker.pid] = worker
        results = {run: workflow.result(run) for run, workflow in runs.items()}
    finally:
        for worker in workers.values():
            worker.kill()
            worker.communicate()
    assert results == {
        run: 7 * (8 if workflow is orders.chain else 24) for run, workflow in runs.items()
    }
    assert outside.repeated == []
    again = outside.calls.total() - len(outside.calls)
    print(  # noqa: T201
        f"{kills} kills, {len(runs)} runs, {len(outside.calls)} steps, "
        f"{again} calls repeated that were not recorded"
    )


def test_a_stopped_worker_ends_its_step(
    hawser: testing.Server, outside: Outside, capfd: pytest.CaptureFixture[str]
) -> None:
    def stop(_: str) -> None:
        os.kill(outside.caller, signal.SIGTERM)
        until(lambda: "accepting no new runs" in captured_stderr())

    outside.hook = stop
    with command("work", "orders", "--ttl", "30") as worker:
        orders.chain.start("stopped", 2)
        assert worker.wait(120) == 0
    assert hawser.agent("runs/stopped").load()["steps"].keys() == {"call 0"}
    outside.hook = lambda _: None
    assert orders.chain.run("stopped", 2, ttl=30) == 14
    assert outside.calls == {"stopped/call 0": 1, "stopped/call 1": 1}


def test_waits_for_a_person_without_a_process(hawser: testing.Server, outside: Outside) -> None:
    with working(hawser, orders.order):
        orders.order.start("order-17", 17)
        orders.order.start("order-17", 17)  # changes nothing
        until(lambda: status(hawser, "order-17") == "waiting")
    assert "order-17\torder\twaiting\t\n    Ship order 17? (yes, no)\n" in output(command("list"))
    with pytest.raises(Invalid, match="choose one of: yes, no"):
        durable.answer("order-17", "perhaps", hawser=hawser)
    assert output(command("answer", "order-17", "yes")) == ""
    with working(hawser, orders.order):
        assert orders.order.result("order-17") == [7, 7]
    assert outside.calls == {"order-17/pay": 1, "order-17/ship": 1}
    assert orders.order.run("order-17", 17) == [7, 7]
    with pytest.raises(Invalid, match="a different run 'order-17' already exists"):
        orders.order.start("order-17", 18)
    with pytest.raises(Invalid, match="run 'order-17' has no open questions"):
        durable.answer("order-17", "yes", hawser=hawser)
    with pytest.raises(NotFound, match="run 'order-71' not found"):
        durable.answer("order-71", "yes", hawser=hawser)


def test_a_worker_names_a_module_that_is_not_there() -> None:
    work = [sys.executable, "-m", "hawserdb.durable", "work", "orders.py"]
    ended = subprocess.run(work, capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout) == (1, "")
    assert ended.stderr.startswith("module 'orders.py' not found")


def test_a_person_says_what_became_of_a_step(hawser: testing.Server, outside: Outside) -> None:
    """Kill the process during an at-most-once step."""
    worker = command("work", "orders", "--ttl", "1")
    outside.hook = lambda _: worker.kill()
    orders.order.start("order-18", 18)
    worker.communicate(timeout=120)
    with working(hawser, orders.order):
        until(lambda: status(hawser, "order-18") == "waiting")
        [question] = questions(hawser, "order-18")
        assert question == (
            "Step 'pay' began, and nobody knows whether it happened. Answer with its result, "
            "or: again"
        )
        durable.answer("order-18", 5, hawser=hawser)
        until(
            lambda: (
                questions(hawser, "order-18") == ["Ship order 18?"]
                and status(hawser, "order-18") == "waiting"
            )
        )
        durable.answer("order-18", "yes", hawser=hawser)
        assert orders.order.result("order-18") == [5, 7]
    assert outside.calls["order-18/pay"] == 1


def test_a_changed_program_asks(hawser: testing.Server) -> None:
    """Change the argument of a recorded step, then its key."""
    made: list[str] = []
    plan = {"key": "hull", "wood": "oak"}

    @durable.workflow
    def build(run: durable.Run) -> Any:
        hull = run.step(
            plan["key"], lambda wood: made.append(wood) or f"{wood} {len(made)}", plan["wood"]
        )
        return [hull, run.ask(f"Is {hull} good?")]

    def asked(**change: str) -> str:
        """Run the program until it asks something."""
        plan.update(change)
        with pytest.raises(Stopped), hawser.agent("runs/build").claim() as own:
            build._continue(own)
        return questions(hawser, "build")[-1]

    build.start("build", hawser=hawser)
    assert asked() == "Is oak 1 good?"
    expected = "Step 'hull' was recorded with other arguments. Keep its result, or run it again?"
    assert asked(wood="pine") == expected
    durable.answer("build", "keep", question="Step", hawser=hawser)
    assert asked() == "Is oak 1 good?"
    assert asked(wood="elm").startswith("Step 'hull'")
    durable.answer("build", "again", question="Step", hawser=hawser)
    assert asked() == "Is elm 2 good?"
    expected = "The program has changed: it runs step 'body', and has not come to 'hull'. Continue?"
    assert asked(key="body") == expected
    durable.answer("build", "continue", question="The program", hawser=hawser)
    assert asked() == "Is elm 3 good?"
    assert made == ["oak", "elm", "elm"]


def test_a_failed_run_is_tried_again(hawser: testing.Server) -> None:
    """The run waits for an unavailable service.

    Other errors need a person, or another call of run.
    """
    errors: list[BaseException] = [
        ConnectionError(),
        SystemExit("bad luck"),
        ValueError("bad luck"),
    ]
    made: list[int] = []

    def call() -> str:
        if errors:
            raise errors.pop(0)
        return "x" * (300 << 10)  # larger than the max result of an effect

    @durable.workflow
    def unlucky(run: durable.Run) -> int:
        run.step("first", made.append, 1)
        return len(run.step("second", call))

    with working(hawser, unlucky):
        unlucky.start("unlucky", hawser=hawser)
        until(lambda: status(hawser, "unlucky") == "waiting")
        assert questions(hawser, "unlucky") == [
            "The run has failed: SystemExit: bad luck. Try it again?"
        ]
        with pytest.raises(ValueError, match="bad luck"):
            unlucky.run("unlucky", hawser=hawser)
        durable.answer("unlucky", "again", hawser=hawser)
        assert unlucky.result("unlucky", hawser=hawser) == 300 << 10
    assert made == [1]


def test_the_question_of_a_failed_run_marks_a_shortened_error(hawser: testing.Server) -> None:
    @durable.workflow
    def wordy(run: durable.Run) -> None:
        raise ValueError("x" * 600)

    with working(hawser, wordy):
        wordy.start("wordy", hawser=hawser)
        until(lambda: status(hawser, "wordy") == "waiting")
        (question,) = questions(hawser, "wordy")
    assert question.endswith("x…. Try it again?")


def test_steps_run_beside_each_other(hawser: testing.Server) -> None:
    """Two steps wait for each other, and a question arises while they run.

    Their results are recorded.
    """
    made: list[str] = []

    @durable.workflow
    async def pair(run: durable.AsyncRun) -> list[str]:
        met = [asyncio.Event(), asyncio.Event()]
        asked = asyncio.Event()

        async def meet(number: int) -> int:
            met[number].set()
            await met[1 - number].wait()
            await asked.wait()
            made.append(str(number))
            return number

        async def ask() -> str:
            if not made:
                await asyncio.gather(met[0].wait(), met[1].wait())
                asyncio.get_running_loop().call_later(0.01, asked.set)
            answer: str = await run.ask("Who?")
            return answer

        return await asyncio.gather(run.step("0", meet, 0), run.step("1", meet, 1), ask())

    with working(hawser, pair):
        pair.start("pair", hawser=hawser)
        until(lambda: status(hawser, "pair") == "waiting")
        durable.answer("pair", "three", hawser=hawser)  # the answer waits until the steps finish
        assert sorted(made) == ["0", "1"]
        assert pair.result("pair", hawser=hawser) == [0, 1, "three"]
    assert sorted(made) == ["0", "1"]


def test_refuses_what_it_cannot_do(hawser: testing.Server) -> None:
    @durable.workflow
    def twice(run: durable.Run) -> None:
        run.step("same", str, 1)
        run.step("same", str, 1)
        run.step("same", str, 2)

    with pytest.raises(Invalid, match="two steps with the key 'same'; give each step a unique key"):
        twice.run("twice", hawser=hawser)

    @durable.workflow
    async def crew(run: durable.AsyncRun) -> None:
        pass

    async def stop_the_loop() -> None:
        crew.run("crew", hawser=hawser)

    with pytest.raises(TypeError, match=r"await crew.run_async"):
        asyncio.run(stop_the_loop())


def test_the_guide_runs(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch, tmp_path: pathlib.Path
) -> None:
    """Run the guide's commands, with the worker in a separate process."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "guide")
    docs = pathlib.Path(__file__).parents[3] / "docs"
    guide = (docs / "approvals.md").read_text() + (docs / "reference/durable.md").read_text()
    program, *_ = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    (tmp_path / "orders.py").write_text(program)
    [work, start, show, reply, *steering] = re.findall(r"(?m)^(?:\$ )?python (.*)$", guide)
    mine = Hawser().agent("runs/order-17")

    def run(line: str) -> str:
        return output(python(*line.split(), folder=tmp_path))

    with python(*work.split(), folder=tmp_path) as worker:
        try:
            run(start)
            until(lambda: mine.show().version.labels["run"] == "waiting")  # type: ignore[union-attr]
            assert "Ship order 17? (yes, no)" in run(show)
            run(reply)
            until(lambda: "result" in mine.load() and not mine.show().owner)
            told = list(map(run, steering[:-1]))
            orders.chain.start("order-18", 1)  # this worker does not know that workflow
            run(steering[-1])
        finally:
            worker.kill()
    assert mine.load()["result"] == "parcel 17"
    assert told == [
        '"parcel 17"\n',
        "run 'order-17' of orders:order is done\n",
        "order-17\torder\tdone\t\n",
        "",
        "",
    ]
    assert (durable.status("order-18").state, durable.status("order-18").reason) == (
        "cancelled",
        "mistake",
    )
