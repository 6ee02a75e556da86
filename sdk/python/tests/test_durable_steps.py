# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The contract of docs/effects.md#interruptions for single steps.

tests/model mixes them with faults.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime
import decimal
import inspect
import json
import pathlib
import secrets
import threading
from collections.abc import Callable
from typing import Any

import aged
import pytest
from outside import command, output, python, working
from wait import until

from hawserdb import Invalid, durable, testing
from hawserdb._engine.journal import in_doubt
from hawserdb.durable._driver import replay, steps
from hawserdb.durable._driver.policy import Policy
from hawserdb.durable._journal import journal
from hawserdb.durable._runner import monitor, resume
from hawserdb.durable.run import Stopped


class Declined(Exception):
    pass


class Bench:
    """One run, which the test continues by hand."""

    def __init__(self, hawser: testing.Server, is_async: bool) -> None:
        self.hawser, self.is_async, self.id = hawser, is_async, secrets.token_hex(8)
        self.agent = hawser.agent(f"runs/{self.id}")
        self.calls: list[str] = []
        self.execution: Any = None

    def call(self, name: str, *ends: Any) -> Callable[[], Any]:
        """Return a function whose calls have the outcomes in ``ends``, in order.

        The last outcome repeats.
        """

        def call() -> Any:
            self.calls.append(name)
            end = ends[min(self.calls.count(name), len(ends)) - 1]
            if isinstance(end, BaseException):
                raise end
            return end() if callable(end) else end

        return call

    def workflow(self, program: Callable[[Any], Any], *args: Any) -> durable.WorkflowFunction:
        """Start a coroutine function as a workflow of either kind."""

        class Blocking:
            def __init__(self, run: durable.Run) -> None:
                self.run = run

            async def step(self, *args: Any, **more: Any) -> Any:
                return self.run.step(*args, **more)

            async def ask(self, *args: Any, **more: Any) -> Any:
                return self.run.ask(*args, **more)

        def blocking(run: durable.Run, *args: Any) -> Any:
            try:
                program(Blocking(run), *args).send(None)
            except StopIteration as end:
                return end.value

        found = durable.workflow(
            program if self.is_async or not inspect.iscoroutinefunction(program) else blocking,
            name=self.id,
        )
        found.start(self.id, *args, hawser=self.hawser)
        return found

    def go(self, program: Callable[[Any], Any], *args: Any) -> Any:
        """Continue the run once. Return its result, or what it asks."""
        workflow = self.workflow(program, *args)
        with contextlib.suppress(Stopped), self.agent.claim(ttl=30) as own:
            return workflow._continue(own, lambda found: setattr(self, "execution", found))
        return " | ".join(self.questions())

    def questions(self) -> list[str]:
        return [
            text for text, asked in self.agent.load()["questions"].items() if "answer" not in asked
        ]

    def answer(self, value: Any, question: str = "") -> None:
        durable.answer(self.id, value, question=question, hawser=self.hawser)


@pytest.fixture(params=["sync", "async"])
def bench(hawser: testing.Server, request: pytest.FixtureRequest) -> Bench:
    return Bench(hawser, request.param == "async")


@pytest.fixture
def parallel(hawser: testing.Server) -> Bench:
    return Bench(hawser, True)


def test_again_repeats_only_the_step_that_ended_the_run(bench: Bench) -> None:
    """The second error is raised in the first one's handler, which the next attempt skips."""
    seen = []

    async def order(run: Any) -> Any:
        try:
            return await run.step(
                "old", bench.call("old", Declined("limit, password=hunter22"), "paid twice")
            )
        except Declined as error:
            seen.append(str(error))
            try:
                paid = await run.step("new", bench.call("new", Declined("no network"), "paid"))
            except Declined:
                await run.step("apologise", bench.call("apologise", None))
                raise
        return [paid, await run.step("ship", bench.call("ship", "shipped"))]

    with pytest.raises(Declined, match="no network"):
        bench.go(order)
    assert "hunter22" not in json.dumps(bench.agent.load())
    bench.answer("again")
    assert bench.go(order) == ["paid", "shipped"]
    assert bench.calls == ["old", "new", "apologise", "new", "ship"]
    assert seen == ["limit, password=[hidden]"] * 2


def test_a_bug_in_a_handler_repeats_no_step(bench: Bench) -> None:
    bugs = [KeyError("bug")]

    async def order(run: Any) -> Any:
        class Local(Exception):
            pass

        try:
            await run.step("old", bench.call("old", Local()))
        except Local:
            await run.step("new", bench.call("new", "paid"))
            if bugs:
                raise bugs.pop()  # noqa: B904

    with pytest.raises(KeyError):
        bench.go(order)
    bench.answer("again")
    assert bench.go(order) is None
    assert bench.calls == ["old", "new"]


def test_once_is_repeated_only_by_an_answer(bench: Bench) -> None:
    async def order(run: Any) -> Any:
        return await run.step(
            "pay", bench.call("pay", ConnectionError("reset"), "paid"), once=True, retries=3
        )

    for _ in range(2):
        with pytest.raises(ConnectionError, match="reset"):
            bench.workflow(order).run(bench.id, hawser=bench.hawser)
    assert bench.calls == ["pay"]
    bench.answer("again")
    assert bench.go(order) == "paid"


@pytest.mark.parametrize(
    ("error", "retries", "calls"),
    [
        (TimeoutError(), None, 6),
        (ValueError(), None, 1),
        (ValueError(), 2, 3),
        (TimeoutError(), 0, 1),
    ],
)
def test_retries_end(bench: Bench, error: Exception, retries: int | None, calls: int) -> None:
    async def order(run: Any) -> Any:
        await run.step("pay", bench.call("pay", error), retries=retries, pause=0)

    with pytest.raises(type(error)):
        bench.go(order)
    assert len(bench.calls) == calls


def test_attempts_are_counted_across_executions(bench: Bench) -> None:
    def fail() -> None:
        bench.execution.closed.set_result(None)  # simulates a worker that is stopped
        raise ConnectionError

    async def order(run: Any) -> Any:
        await run.step("pay", bench.call("pay", fail), retries=2, pause=0)

    assert [bench.go(order), bench.go(order)] == ["", ""]
    with pytest.raises(ConnectionError):
        bench.go(order)
    assert len(bench.calls) == 3


def test_pauses_grow() -> None:
    policy = Policy()
    assert all(
        0.75 * most <= policy.pause_after(n) <= most
        for n, most in [(1, 1), (2, 2), (5, 16), (5000, 60)]
    )


def test_errors_outside_of_steps_end(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resume, "BODY", Policy(pause=0))

    async def order(run: Any) -> Any:
        await run.step("pay", bench.call("pay", 1))
        bench.call("look", ConnectionError())()

    with pytest.raises(ConnectionError):
        bench.go(order)
    assert bench.calls == ["pay"] + 6 * ["look"]


def test_a_timeout_ends_an_attempt(bench: Bench) -> None:
    never = threading.Event()

    async def order(run: Any) -> Any:
        try:
            await run.step("ask", bench.call("ask", never.wait), timeout=0.05, retries=1, pause=0)
        except TimeoutError as error:
            return str(error)

    assert bench.go(order) == "step 'ask' timed out after 0.05 s"
    until(lambda: bench.calls == ["ask", "ask"])
    never.set()


def test_a_timeout_cancels_a_coroutine(parallel: Bench) -> None:
    async def order(run: Any) -> Any:
        with contextlib.suppress(TimeoutError):
            await run.step("ask", asyncio.Event().wait, timeout=0.05, retries=0)
        await asyncio.gather(
            *asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True
        )
        return "ended"

    assert parallel.go(order) == "ended"


@pytest.mark.parametrize(
    "policy", [{"once": True, "timeout": 0.05}, {}], ids=["once", "no timeout"]
)
def test_a_late_receipt_answers_the_question(
    bench: Bench, policy: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(steps, "LIMIT", 0.05)
    monkeypatch.setattr(monitor, "OVERDUE", 1 if not policy else 1000)
    late = threading.Event()

    async def order(run: Any) -> Any:
        return await run.step("pay", bench.call("pay", lambda: late.wait() and "receipt"), **policy)

    workflow = bench.workflow(order)
    with working(bench.hawser, workflow):
        try:
            until(lambda: bench.questions() == [in_doubt("pay")])
        finally:
            late.set()
        until(lambda: "result" in bench.agent.load())
    assert (bench.agent.load()["result"], bench.calls, bench.questions()) == (
        "receipt",
        ["pay"],
        [],
    )


def test_a_receipt_outlasts_the_claim(bench: Bench) -> None:
    def pay() -> str:
        bench.execution.journal.claim.own.hold._lose("the cluster was away")
        return "receipt"

    async def order(run: Any) -> Any:
        return await run.step("pay", bench.call("pay", pay))

    assert (bench.go(order), bench.calls) == ("receipt", ["pay"])


def test_a_receipt_outlasts_an_owner_that_saves_nothing(
    parallel: Bench, caplog: pytest.LogCaptureFixture
) -> None:
    bench = parallel

    def look() -> None:
        with bench.agent.claim(ttl=30):
            until(lambda: "has another owner" in caplog.text)

    def pay() -> str:
        claim = bench.execution.journal.claim
        with claim._lock:  # simulates a pause of this process
            claim.own.hold.release()
            claim.own.hold.ttl = 2  # the TTL also limits each wait
            other.start()
            until(lambda: bench.agent.show().owner)
        return "receipt"

    async def order(run: Any) -> Any:
        return await run.step("pay", bench.call("pay", pay))

    other = threading.Thread(target=look)
    assert (bench.go(order), bench.calls) == ("receipt", ["pay"])
    other.join()


def test_a_receipt_does_not_overwrite_another_owner(bench: Bench) -> None:
    def pay() -> str:
        claim = bench.execution.journal.claim
        with claim._lock:  # simulates a pause of this process
            claim.own.hold.release()
            assert bench.go(order) == "second"
        return "first"

    async def order(run: Any) -> Any:
        return await run.step("pay", bench.call("pay", pay, "second"))

    assert bench.go(order) == ""
    assert bench.agent.load()["steps"]["pay"]["result"] == "second"


def test_a_value_that_cannot_be_kept_costs_no_second_call(bench: Bench) -> None:
    async def order(run: Any, amount: decimal.Decimal) -> Any:
        try:
            return {amount, await run.step("pay", bench.call("pay", {"socket": object()}))}
        except Exception:
            return await run.step("pay otherwise", bench.call("pay otherwise", 1))

    amount = decimal.Decimal("1.10")
    for _ in range(2):
        with pytest.raises(
            Invalid, match=r"the result of step 'pay'\['socket'\]: object cannot be kept"
        ):
            bench.workflow(order, amount).run(bench.id, amount, hawser=bench.hawser)
    bench.answer(b"receipt", "Step 'pay' has happened")
    returned = bench.go(order, amount)
    stored = bench.workflow(order, amount).result(bench.id, hawser=bench.hawser)
    assert returned == {amount, b"receipt"} == stored
    assert bench.calls == ["pay"]


def test_keys_and_questions_count_up(bench: Bench) -> None:
    async def export(run: Any) -> Any:
        while await run.step("status", bench.call("status", "pending", "done")) != "done":
            pass
        while await run.ask("Good?") != "yes":
            pass
        await run.step("pay", str, once=True)
        await run.step("pay", str, once=True)

    assert bench.go(export) == "Good?"
    bench.answer("no")
    assert bench.go(export) == "Good? #2"
    bench.answer("yes")
    with pytest.raises(Invalid, match="two steps with the key 'pay'"):
        bench.go(export)
    assert list(bench.agent.load()["steps"]) == ["status", "status #2", "pay"]
    assert len(bench.calls) == 2


def test_nothing_runs_after_a_question(bench: Bench) -> None:
    async def order(run: Any) -> Any:
        with contextlib.suppress(BaseException):
            try:
                await run.ask("Ship it?")
            finally:
                await run.step("clean up", bench.call("clean up", None))
        return "swallowed"

    assert (bench.go(order), bench.calls) == ("Ship it?", [])


def test_steps_within_steps(hawser: testing.Server) -> None:
    """Inner steps are not repeated with their outer step, nor expected after it is recorded."""
    bench = Bench(hawser, False)

    def order(run: durable.Run) -> Any:
        def outer(name: str) -> Any:
            return [
                run.step("pay", bench.call(f"pay {name}", name)),
                bench.call(name, ConnectionError(), "done")(),
            ]

        return [
            run.step("a", outer, "a", pause=0),
            run.ask("Go on?"),
            run.step("b", outer, "b", pause=0),
        ]

    assert bench.go(order) == "Go on?"
    bench.answer("yes")
    assert bench.go(order) == [["a", "done"], "yes", ["b", "done"]]
    assert bench.calls == ["pay a", "a", "a", "pay b", "b", "b"]


def test_a_renamed_outer_step_does_not_repeat_its_steps(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replay, "GRACE", 0)
    bench, key = Bench(hawser, False), "checkout"

    def order(run: durable.Run) -> Any:
        return run.step(
            key,
            lambda: run.step(
                "middle", lambda: [run.step("pay", bench.call("pay", 1)), run.ask("Ship it?")]
            ),
        )

    assert bench.go(order) == "Ship it?"
    bench.answer("yes")
    key = "buy"
    expected = (
        "The program has changed: it runs step 'buy', and has not come to 'checkout'. Continue?"
    )
    assert bench.go(order) == expected
    key = "checkout"
    assert (bench.go(order), bench.calls) == ([1, "yes"], ["pay"])


def test_parallel_steps_are_replayed_in_their_order(parallel: Bench) -> None:
    """The step that was begun second fails first, so every execution has to catch its error."""
    caught = []

    async def order(run: Any) -> Any:
        async def slow() -> None:
            while not caught:
                await asyncio.sleep(0.01)
            raise KeyError

        try:
            await asyncio.gather(
                run.step("slow", slow), run.step("fast", parallel.call("fast", ValueError()))
            )
        except (KeyError, ValueError) as error:
            caught.append(type(error))
        return await run.ask("Go on?")

    assert parallel.go(order) == "Go on?"
    parallel.answer("yes")
    assert parallel.go(order) == "yes"
    assert caught == [ValueError, ValueError]


def test_a_renamed_step_waits_for_an_answer(
    parallel: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The keys come from data, so no file changes.

    A step that is added behind the recorded ones asks nothing.
    """
    monkeypatch.setattr(replay, "GRACE", 0)
    monkeypatch.setattr(replay, "MAX_LEAD", 1)
    keys = ["pay", "mail"]

    async def order(run: Any) -> Any:
        await asyncio.gather(*(run.step(key, parallel.call(key, 1)) for key in keys))
        return await run.ask("Ship it?")

    assert parallel.go(order) == "Ship it?"
    keys.insert(0, "log")
    assert parallel.go(order) == "Ship it?"
    parallel.answer("yes")
    keys[1] = "charge"
    expected = (
        "The program has changed: it runs step 'charge', and has not come to 'pay'. Continue?"
    )
    assert parallel.go(order) == expected
    assert "charge" not in parallel.calls
    parallel.answer("continue")
    assert parallel.go(order) == "yes"
    assert sorted(parallel.calls) == ["charge", "log", "mail", "pay"]


@pytest.mark.parametrize("is_handler", [True, False], ids=["in its handler", "after it"])
def test_a_step_behind_a_failure_is_not_renamed_unnoticed(
    bench: Bench, is_handler: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replay, "GRACE", 0)
    monkeypatch.setattr(replay, "MAX_LEAD", 0)
    key = "refund"

    async def order(run: Any) -> Any:
        try:
            await run.step("ship", bench.call("ship", Declined()))
        except Declined as error:
            failure = error
            if is_handler:
                await run.step(key, bench.call("refund", 1))
        if not is_handler:
            await run.step(key, bench.call("refund", 1))
        raise failure

    for _ in range(2):
        with pytest.raises(Declined):
            bench.go(order)
        bench.answer("again")
    key = "pay back"
    assert bench.go(order).startswith("The program has changed")
    assert bench.calls.count("refund") == 1
    bench.answer("continue")
    with pytest.raises(Declined):
        bench.go(order)
    assert bench.calls.count("refund") == 2


def test_again_repeats_a_step_whose_errors_were_caught_in_part(bench: Bench) -> None:
    group: Any = ExceptionGroup  # type: ignore[name-defined]

    async def order(run: Any) -> Any:
        try:
            return await run.step(
                "pay", bench.call("pay", group("two", [KeyError(), Declined()]), "paid")
            )
        except group as error:
            rest = error.subgroup(Declined)  # as except* does
        raise rest

    with pytest.raises(group):
        bench.go(order)
    bench.answer("again")
    assert bench.go(order) == "paid"


def test_an_error_that_refuses_inspection_is_recorded(bench: Bench) -> None:
    class Answer(Exception):
        def __getattr__(self, name: str) -> Any:
            return self.args[0][name]

    async def order(run: Any) -> Any:
        with contextlib.suppress(Answer):
            await run.step("pay", bench.call("pay", Answer({})))
        # The user's own question, although it begins like Hawser's.
        return await run.ask("The run has failed to pay. Go on?")

    bench.go(order)
    bench.answer("yes")
    assert (bench.go(order), bench.calls) == ("yes", ["pay"])


@pytest.mark.parametrize(
    "wrong",
    [{"timeout": datetime.timedelta(1)}, {"timeout": 0}, {"retries": "3"}, {"pause": None}],
    ids=str,
)
def test_a_wrong_policy_is_named(wrong: dict[str, Any]) -> None:
    with pytest.raises(
        Invalid, match=f"{next(iter(wrong))} must be a (non-negative|positive) number"
    ):
        Policy(**wrong)


def test_a_suspect_run_can_wait_for_another(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A run and the run in its step die together, so they become suspects together."""
    rule = dataclasses.replace(resume._isolation.rule, first_wait=0.1)
    monkeypatch.setattr(resume._isolation, "rule", rule)
    parent, child = Bench(hawser, False), Bench(hawser, False)

    def inner(run: durable.Run) -> Any:
        return run.step("work", str, 7)

    def outer(run: durable.Run) -> Any:
        return run.step("child", lambda: child.go(inner), timeout=60, retries=0)

    for bench, program in ((parent, outer), (child, inner)):
        bench.workflow(program)
        bench.agent.save({**bench.agent.load(), "starts": resume.SUSPECT})
    assert parent.go(outer) == "7"


def test_a_step_stays_on_its_thread(hawser: testing.Server) -> None:
    bench = Bench(hawser, False)
    assert bench.go(lambda run: run.step("where", threading.get_ident)) == threading.get_ident()


PROGRAM = """
import ctypes, os, pathlib, sys, time
from hawserdb import durable

@durable.workflow
def process(run):
    return "PLACE"

@durable.workflow
def job(run, kills):
    def work():
        time.sleep(0.1 if kills else 0.6)
        if kills:
            os._exit(9)
    return run.step("work", work, retries=0)

@durable.workflow
def hang(run):
    def work():
        if not os.path.exists("hung"):
            pathlib.Path("hung").touch()
            ctypes.PyDLL(None).sleep(600)
        return "second"
    return run.step("work", work, timeout=0.2)

if __name__ == "__main__":
    process.start(sys.argv[1])
"""


@pytest.fixture
def own_place(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", aged.namespace())
    with testing.Hawser() as client:
        yield client


def test_two_programs_called_main(own_place: Any, tmp_path: pathlib.Path) -> None:
    """A script starts each run, and the worker imports the same file."""
    for place in ("billing", "shipping"):
        (tmp_path / place).mkdir()
        (tmp_path / place / "main.py").write_text(PROGRAM.replace("PLACE", place))
        output(python("main.py", place, folder=tmp_path / place))
    with command("work", "main", "--threads", "1", folder=tmp_path / "shipping") as worker:
        try:
            until(lambda: own_place.agent("runs/shipping").load().get("result") == "shipping")
        finally:
            worker.kill()
    assert own_place.agent("runs/billing").show().head == aged.version(
        1
    )  # the worker has already seen the run


def test_a_run_that_kills_its_worker_is_set_aside_alone(
    own_place: Any, tmp_path: pathlib.Path
) -> None:
    """The innocent run finishes only if the runs are isolated.

    Its step takes longer than that of the crashing run.
    """
    (tmp_path / "jobs.py").write_text(PROGRAM)
    innocent, killer, deaths = own_place.agent("runs/innocent"), own_place.agent("runs/killer"), 0
    for agent in (innocent, killer):
        begin = {"workflow": "jobs:job", "input": [agent is killer], "questions": {}, "steps": {}}
        agent.save(begin, labels={"run": "open", "workflow": "jobs:job"})

    def have_ended() -> bool:
        return all(agent.show().version.labels["run"] != "open" for agent in (innocent, killer))

    while deaths <= journal.MAX_DEATHS and not have_ended():
        until(lambda: not innocent.show().owner and not killer.show().owner)
        with command("work", "jobs", "--ttl", "1", folder=tmp_path) as worker:
            try:
                until(lambda: worker.poll() is not None or have_ended())
                deaths += worker.poll() is not None
            finally:
                worker.kill()
    assert (deaths, list(killer.load()["questions"])) == (journal.MAX_DEATHS, [journal.DIED])
    assert "result" in innocent.load()


def test_a_step_that_hangs_with_the_interpreter_lock_loses_the_run(
    own_place: Any, tmp_path: pathlib.Path
) -> None:
    (tmp_path / "jobs.py").write_text(PROGRAM)
    with python("-c", "import jobs; jobs.hang.run('hang', ttl=2)", folder=tmp_path) as first:
        try:
            until((tmp_path / "hung").exists)
            printed = output(
                python("-c", "import jobs; print(jobs.hang.run('hang'))", folder=tmp_path)
            )
            assert printed == "second\n"
        finally:
            first.kill()
