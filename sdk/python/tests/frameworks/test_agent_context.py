# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Changes to an agent's context survive a replay, and changed instructions do not stop one."""

from __future__ import annotations

import asyncio
import dataclasses
import itertools
import json
import pathlib
import secrets
import threading
from typing import Any

import agents
import httpx
import pydantic
import pydantic_ai
import pytest
from agents.testing import ScriptedModel, assistant_message, function_call
from continuing import finish
from langchain.agents import AgentState
from langchain.agents.middleware import dynamic_prompt
from openai.types.responses import ResponseCustomToolCall
from pydantic_ai.capabilities import AbstractCapability, Hooks, ProcessHistory, durable_operation
from pydantic_ai.models.test import TestModel
from scripted_agents import FRAMEWORKS, langchain_agent, openai_agent, pydantic_agent, workflow_of
from wait import until

from hawserdb import Invalid, durable
from hawserdb.durable._driver.policy import Policy
from hawserdb.durable.run import Stopped, current
from hawserdb.openai import run_agent, run_agent_streamed
from hawserdb.pydantic_ai import HawserDurability

GOOD, ALLOW = ("Good?", "yes"), ("", "yes")
every_framework = pytest.mark.parametrize("framework", FRAMEWORKS)
calls: list[Any] = []


@dataclasses.dataclass
class Cart:
    total: int = 100
    log: list[str] = dataclasses.field(default_factory=list)


@pytest.fixture(autouse=True)
def _reset(monkeypatch):
    calls.clear()
    monkeypatch.setattr(Policy, "pause_after", lambda *_: 0)


def discount(cart):
    calls.append("discount")
    cart.total -= 40
    cart.log.append("discount")


def charge(cart):
    calls.append(cart.total)


def started(hawser, workflow):
    workflow.start(run := secrets.token_hex(8), hawser=hawser)
    return run


def crash_during(hawser, run, name):
    """Make a run's state what it would be if the process had died during a tool.

    All other tools have ended by then.
    """
    with hawser.agent(f"runs/{run}").claim(ttl=60) as own:
        state = own.load()
        steps = dict(
            itertools.takewhile(lambda step: step[0] != f"{name} {name}", state["steps"].items())
        )
        own.save({**state, "steps": steps, "questions": {}})


def until_it_asks(hawser, workflow, run):
    with pytest.raises(Stopped), hawser.agent(f"runs/{run}").claim(ttl=60) as own:
        workflow._continue(own)
    return list(durable.status(run, hawser=hawser).questions)


@every_framework
def test_a_discount_survives_an_approval(hawser, framework):
    assert finish(
        hawser, workflow_of(framework, Cart, [[discount], [charge]]), ALLOW, GOOD
    ) == Cart(60, ["discount"])
    assert calls == ["discount", 60]


@every_framework
def test_clients_are_ignored_and_secrets_are_not_stored(hawser, framework):
    class Line(pydantic.BaseModel, extra="allow"):
        name: str
        link: pydantic.AnyUrl | None = None
        _note: str = ""

    class Shop(pydantic.BaseModel, arbitrary_types_allowed=True):
        client: httpx.Client
        lock: Any
        key: str = "the-key-of-the-shop"
        lines: list[Line] = [Line(name="rope")]

    def add(shop):
        with shop.lock:
            shop.client.get("http://shop.test/")
        shop.lines[0]._note, shop.lines[0].colour = "seen", "red"
        shop.lines += [Line(name="knot", size=2), Line(name="sail", link="http://shop.test/sail")]

    def make_shop():
        transport = httpx.MockTransport(
            lambda _: httpx.Response(200, headers={"set-cookie": "session=the-cookie"})
        )
        return Shop(client=httpx.Client(transport=transport), lock=threading.Lock())

    def result(shop):
        return [
            shop.lines[0]._note,
            *(line.model_dump(mode="json", exclude_unset=True) for line in shop.lines),
        ]

    run = started(hawser, workflow := workflow_of(framework, make_shop, [[add]], result=result))
    lines = [
        {"name": "rope", "colour": "red"},
        {"name": "knot", "size": 2},
        {"name": "sail", "link": "http://shop.test/sail"},
    ]
    assert finish(hawser, workflow, GOOD, run=run) == ["seen", *lines]
    stored = json.dumps(hawser.agent(f"runs/{run}").load())
    assert "knot" in stored
    assert "the-key" not in stored
    assert "the-cookie" not in stored


@every_framework
def test_parallel_tools_change_the_same_values(hawser, framework):
    barrier, lock, live = threading.Barrier(3, timeout=60), threading.Lock(), []

    def tool(amount):
        def add(cart):
            for part in ("before", "after"):
                with lock:
                    cart.total += amount
                    cart.log.append(f"{part} {amount}")
                    live[:] = cart.log
                if part == "before":
                    barrier.wait()

        add.__name__ = f"add{amount}"
        return add

    cart = finish(
        hawser,
        workflow_of(framework, Cart, [[tool(1), tool(10), tool(100)], [charge]]),
        ALLOW,
        GOOD,
    )
    assert (cart, len(live), calls) == (Cart(322, live), 6, [322])


@every_framework
def test_a_tool_changes_the_context_and_raises(hawser, framework):
    def spoil(cart):
        discount(cart)
        raise LookupError("no coupon")

    assert finish(hawser, workflow_of(framework, Cart, [[spoil]], caught=Exception), GOOD) == Cart(
        60, ["discount"]
    )
    assert calls == ["discount"]


@every_framework
def test_a_retry_starts_from_the_unchanged_context(hawser, framework):
    def flaky(cart):
        discount(cart)
        if len(calls) < 3:
            raise ConnectionResetError

    assert finish(hawser, workflow_of(framework, Cart, [[flaky], [charge]]), ALLOW, GOOD) == Cart(
        60, ["discount"]
    )
    assert calls == ["discount"] * 3 + [60]


@every_framework
def test_an_unrecordable_change_stops_the_run(hawser, framework):
    def connect(context):
        calls.append("connect")
        context["db"] = threading.Lock()

    run = started(
        hawser,
        workflow := workflow_of(
            framework, lambda: {"db": None}, [[connect], [discount]], caught=Exception
        ),
    )
    for _ in range(2):
        with pytest.raises(Invalid), hawser.agent(f"runs/{run}").claim(ttl=60) as own:
            workflow._continue(own)
        [question] = durable.status(run, hawser=hawser).questions
        name = "deps" if framework == "pydantic_ai" else "context"
        reason = (
            f"tool 'connect' changed {name}['db'] (a value of type lock), which cannot be recorded"
        )
        assert reason in question
        durable.answer(run, "again", hawser=hawser)
    assert calls == ["connect"]


def racing_tools(hawser, runs, *, changes_first):
    """Return two parallel tools.

    The slow one changes the total before or after the quick one is recorded.
    """

    async def quick(cart):
        while "slow" not in calls:
            await asyncio.sleep(0.005)
        cart.total -= 40

    async def slow(cart):
        cart.total -= 10 if changes_first else 0
        calls.append("slow")
        while "result" not in (await asyncio.to_thread(hawser.agent(f"runs/{runs[0]}").load))[
            "steps"
        ].get("quick quick", {}):
            await asyncio.sleep(0.005)
        cart.total -= 0 if changes_first else 10

    return [quick, slow]


@pytest.mark.parametrize("framework", ["openai", "pydantic_ai"])
def test_a_crash_between_two_parallel_tools(hawser, framework):
    runs = []
    workflow = workflow_of(framework, Cart, [racing_tools(hawser, runs, changes_first=False)])
    runs.append(run := started(hawser, workflow))
    assert until_it_asks(hawser, workflow, run) == ["Good?"]
    crash_during(hawser, run, "slow")
    assert finish(hawser, workflow, GOOD, run=run).total == 50
    assert calls == ["slow", "slow"]


@pytest.mark.parametrize(("answer", "total"), [("skip", 50), ("apply", 40)])
@pytest.mark.parametrize("framework", ["openai", "pydantic_ai", "langchain"])
def test_a_person_decides_about_a_change_that_may_be_made_twice(hawser, framework, answer, total):
    runs = []
    workflow = workflow_of(framework, Cart, [racing_tools(hawser, runs, changes_first=True)])
    runs.append(run := started(hawser, workflow))
    assert until_it_asks(hawser, workflow, run) == ["Good?"]
    crash_during(hawser, run, "slow")
    question = (
        f"{'deps' if framework == 'pydantic_ai' else 'context'}.total may have been changed twice, "
        "because tool 'slow'"
    )
    assert finish(hawser, workflow, (question, answer), GOOD, run=run).total == total
    assert calls == ["slow", "slow"]


@pytest.mark.parametrize("framework", ["openai", "pydantic_ai", "langchain"])
def test_a_tool_that_ends_after_the_run_has_stopped_keeps_its_changes(hawser, framework):
    async def choose(cart):
        while not calls:
            await asyncio.sleep(0.005)
        await current.get().ask("Which rope?")

    async def slow(cart):
        calls.append("slow")
        await asyncio.wrap_future(current.get().sync._execution.closed)
        await asyncio.sleep(0.1)  # the framework cancels the caller
        cart.total -= 40

    workflow = workflow_of(framework, Cart, [[choose, slow], [charge]])
    assert finish(hawser, workflow, ("Which", "any"), ALLOW, GOOD).total == 60
    assert calls == ["slow", 60]


@pytest.mark.parametrize("framework", ["openai", "pydantic_ai", "langchain"])
def test_a_cancelled_tool_leaves_no_changes(hawser, framework):
    async def hang(cart):
        discount(cart)
        try:
            await asyncio.Event().wait()
        finally:
            cart.total -= 1

    @durable.workflow
    async def work(run):
        cart = Cart()
        if framework == "openai":
            task = asyncio.ensure_future(
                run_agent(run, openai_agent([[hang]]), "Go!", context=cart)
            )
        elif framework == "pydantic_ai":
            task = asyncio.ensure_future(
                pydantic_agent([[hang]]).run("Go!", deps=cart, capabilities=[HawserDurability(run)])
            )
        else:
            task = asyncio.ensure_future(
                langchain_agent(run, [[hang]]).ainvoke({"messages": ["Go!"]}, context=cart)
            )
        await run.step("wait", until, lambda: calls)
        task.cancel()
        await asyncio.wait([task])
        await run.step("settle", asyncio.sleep, 0.1)
        calls.append(cart.total)
        await run.ask("Good?")

    finish(hawser, work, GOOD)
    assert calls == ["discount", 100, 100]


def test_openai_hooks_run_again_and_count_once(hawser):
    class Logging(agents.RunHooks):
        async def on_tool_start(self, context, agent, tool):
            context.context.total += 1

        async def on_tool_end(self, context, agent, tool, result):
            context.context.total += 1
            context.context.log.append("hook")

    def tool(number):
        async def note(cart):
            await asyncio.sleep(number // 2 * 0.02)
            cart.log.append("tool")

        note.__name__ = f"note{number}"
        return note

    @durable.workflow
    async def work(run):
        await run_agent(
            run,
            openai_agent([list(map(tool, range(4)))]),
            "Go!",
            context=(cart := Cart()),
            hooks=Logging(),
        )
        calls.append(cart)
        await run.ask("Good?")

    finish(hawser, work, GOOD)
    assert (calls[0].total, sorted(calls[0].log)) == (108, ["hook"] * 4 + ["tool"] * 4)
    assert calls == [calls[0]] * 2


@pytest.mark.parametrize("is_streamed", [False, True])
def test_openai_handoffs_agents_as_tools_and_custom_tools(hawser, is_streamed):
    def handed_over(context):
        context.context.log.append("handoff")

    custom = agents.CustomTool(
        "note", "Note.", lambda context, text: context.context.log.append(text) or "ok"
    )
    note = {"type": "custom_tool_call", "call_id": "n", "name": "note", "input": "note"}
    answers = [[function_call("clerk", {"input": "go"}, call_id="c")], [assistant_message("done")]]

    # This call cannot be streamed.
    model = ScriptedModel(answers if is_streamed else [[ResponseCustomToolCall(**note)], *answers])
    manager = agents.Agent(
        name="manager",
        model=model,
        tools=[custom, openai_agent([[discount], [charge]]).as_tool("clerk", "")],
    )
    model = ScriptedModel([[function_call("transfer_to_manager", {}, call_id="t")]])
    boss = agents.Agent(
        name="boss", model=model, handoffs=[agents.handoff(manager, on_handoff=handed_over)]
    )

    @durable.workflow
    async def work(run):
        cart = Cart()
        if is_streamed:
            async for _ in run_agent_streamed(run, boss, "Go!", context=cart).stream_events():
                pass
        else:
            await run_agent(run, boss, "Go!", context=cart)
        await run.ask("Good?")
        return cart

    assert finish(hawser, work, ALLOW, GOOD) == Cart(
        60, ["handoff", *([] if is_streamed else ["note"]), "discount"]
    )
    assert calls == ["discount", 60]


def test_pydantic_ai_hooks_processors_and_operations(hawser):
    """A replay ends with the same deps as an agent without Hawser."""

    def noting(name, returns):
        async def hook(ctx, *args, **kwargs):
            ctx.deps.log.append(name)
            ctx.deps.total += 1
            return kwargs[returns] if isinstance(returns, str) else args[returns]

        return hook

    async def process(ctx: pydantic_ai.RunContext, messages):
        return await noting("history", 0)(ctx, messages)

    def instructions(ctx: pydantic_ai.RunContext):
        ctx.deps.log.append("instructions")
        return "Be brief."

    @dataclasses.dataclass
    class Audit(AbstractCapability):
        id: str = "audit"

        async def before_run(self, ctx):
            await self.audit(ctx)

        @durable_operation("audit")
        async def audit(self, ctx: pydantic_ai.RunContext) -> None:
            ctx.deps.log.append("operation")

    hooks = Hooks(
        before_model_request=noting("before", 0),
        prepare_model_request=noting("prepare", 0),
        after_model_request=noting("after", "response"),
        before_tool_execute=noting("before tool", "args"),
        after_tool_execute=noting("after tool", "result"),
    )

    async def converse(*first):
        agent = pydantic_agent(
            [[discount]],
            instructions,
            capabilities=[*first, hooks, ProcessHistory(process), Audit()],
        )
        await agent.run("Go!", deps=(cart := Cart()))
        return cart

    @durable.workflow
    async def work(run):
        cart = await converse(HawserDurability())
        await run.ask("Good?")
        return cart

    assert finish(hawser, work, GOOD) == asyncio.run(converse())
    assert calls == ["discount"] * 2


def test_pydantic_ai_code_that_reads_a_stream_counts_once(hawser):
    async def after(ctx, *, request_context, response):
        ctx.deps.log.append("after")
        return response

    agent = pydantic_ai.Agent(
        TestModel(custom_output_text="a long poem"), capabilities=[Hooks(after_model_request=after)]
    )

    @durable.workflow
    async def work(run):
        cart = Cart()
        async with agent.run_stream(
            "Write!", deps=cart, capabilities=[HawserDurability(run)]
        ) as stream:
            async for text in stream.stream_text(delta=True, debounce_by=None):
                cart.total += len(text)
        await run.ask("Good?")
        return cart

    assert finish(hawser, work, GOOD) == Cart(111, ["after"])


def test_pydantic_ai_parallel_delegates_share_deps(hawser):
    """Each delegate is a step with steps of its own.

    It needs its own approval, and is repeated after that approval.
    """

    def delegate(name):
        async def call(cart):
            await pydantic_agent([[adiscount], [charge]]).run(
                "Go!", deps=cart, capabilities=[HawserDurability(key=name)]
            )

        call.__name__ = name
        return call

    async def adiscount(cart):
        discount(cart)
        while calls.count("discount") < 2:
            await asyncio.sleep(0.005)

    workflow = workflow_of("pydantic_ai", Cart, [[delegate("first"), delegate("second")]])
    question = "The agent wants to call charge with {} (charge). Allow it?"
    assert finish(
        hawser, workflow, (question, "yes"), (f"{question} (in step", "yes"), GOOD
    ) == Cart(20, ["discount"] * 2)
    assert calls == ["discount", "discount", 20, 20]


def test_langchain_state_that_is_changed_in_place(hawser):
    class State(AgentState):
        cart: Cart

    def reduce(state):
        discount(state["cart"])

    def charge_cart(state):
        charge(state["cart"])

    @durable.workflow
    def work(run):
        agent = langchain_agent(
            run, [[reduce], [charge_cart]], attribute="state", state_schema=State
        )
        cart = agent.invoke({"messages": ["Go!"], "cart": Cart()})["cart"]
        run.ask("Good?")
        return cart

    assert finish(hawser, work, ALLOW, GOOD) == Cart(60, ["discount"])
    assert calls == ["discount", 60]


@every_framework
def test_changed_instructions_do_not_ask(hawser, framework):
    days = itertools.count()
    workflow = workflow_of(
        framework,
        Cart,
        [[discount], [charge]],
        given=lambda: (f"Today is day {next(days)}.", "Go!"),
    )
    assert finish(hawser, workflow, ALLOW, GOOD).total == 60
    assert next(days) == 3


@every_framework
def test_a_changed_input_asks(hawser, framework):
    days = itertools.count()
    workflow = workflow_of(
        framework, Cart, [[charge]], given=lambda: ("Be brief.", f"Today is day {next(days)}.")
    )
    until_it_asks(hawser, workflow, run := started(hawser, workflow))
    durable.answer(run, "yes", hawser=hawser)
    [question] = until_it_asks(hawser, workflow, run)
    assert "other arguments" in question


@pytest.mark.parametrize("framework", ["openai", "pydantic_ai", "langchain"])
def test_dynamic_instructions_and_system_messages_do_not_ask(hawser, framework):
    days, turns = itertools.count(), [[discount], [charge]]
    session = agents.SQLiteSession("dates")

    def today():
        return f"Today is day {next(days)}."

    @durable.workflow
    async def work(run):
        cart, messages = (
            Cart(),
            [{"role": "system", "content": today()}, {"role": "user", "content": "Go!"}],
        )
        if framework == "openai":
            await run_agent(
                run,
                openai_agent(turns, lambda context, agent: today()),
                messages,
                context=cart,
                session=session,
            )
        elif framework == "langchain":
            agent = langchain_agent(
                run, turns, middleware=[dynamic_prompt(lambda request: today())]
            )
            await agent.ainvoke({"messages": messages}, context=cart)
        else:
            agent = pydantic_agent(
                turns,
                today,
                system_prompt=today(),
                capabilities=[ProcessHistory(lambda messages: messages)],
            )
            agent.system_prompt(dynamic=True)(today)
            agent.instructions(name="date", on_change="append")(today)
            await agent.run("Go!", deps=cart, capabilities=[HawserDurability(run)])
        await run.ask("Good?")
        return cart.total

    assert finish(hawser, work, ALLOW, GOOD) == 60
    session.close()


@every_framework
def test_a_run_of_release_0_2_0_continues_and_keeps_its_format(hawser, framework):
    """The file has a run that waits for its first approval.

    It also has the arguments of all steps as 0.2.0 records them.
    """

    def look(context):
        calls.append("look")

    def charge_fee(context):
        calls.append("fee")

    def discount(context):
        context["total"] -= 40

    def charge(context):
        calls.append(context["total"])
        context["lock"] = threading.Lock()

    recorded = json.loads(pathlib.Path(__file__).with_name("agents_of_0_2_0.json").read_text())[
        framework
    ]
    (agent := hawser.agent(f"runs/{(run := secrets.token_hex(8))}")).save(recorded["waiting"])
    turns = [[look], [charge_fee], [discount], [charge]]
    workflow = workflow_of(
        framework,
        lambda: {"total": 100},
        turns,
        result=lambda c: c["total"],
        given=lambda: ("Be brief.", "Go!"),
    )
    unrecorded = "tool 'charge' changed", "continue"
    assert finish(hawser, workflow, ALLOW, ALLOW, unrecorded, GOOD, run=run) == 60
    assert calls == ["fee", 60]
    assert {key: record["args"] for key, record in agent.load()["steps"].items()} == recorded[
        "args"
    ]
