# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Parallel agents with one key and one prompt keep their answers in a replay, or the run asks."""

from __future__ import annotations

import asyncio

import agents
import pydantic_ai
import pytest
from agents.testing import ScriptedModel, assistant_message
from langchain.agents import create_agent
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from pydantic_ai.models.function import FunctionModel
from runs import advance, db  # noqa: F401

from hawserdb import durable
from hawserdb.durable._driver import branch_labels, replay
from hawserdb.langchain import HawserMiddleware
from hawserdb.openai import run_agent
from hawserdb.pydantic_ai import HawserDurability

PROMPT = "Refund?"


def openai_judge(run, answers):
    class Model(ScriptedModel):
        async def get_response(self, *args, **kwargs):
            scripted = ScriptedModel([[assistant_message(next(answers))]])
            return await scripted.get_response(*args, **kwargs)

    async def judge(key):
        agent = agents.Agent(name="judge", model=Model([]))
        return (await run_agent(run, agent, PROMPT, key=key)).final_output

    agents.set_tracing_disabled(True)
    return judge


def pydantic_judge(run, answers):
    def answer(messages, info):
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart(next(answers))])

    async def judge(key):
        capabilities = [HawserDurability(run, key=key)]
        agent = pydantic_ai.Agent(FunctionModel(answer), capabilities=capabilities)
        return (await agent.run(PROMPT)).output

    return judge


def pydantic_judge_without_run(run, answers):
    return pydantic_judge(None, answers)


def langchain_judge(run, answers):
    async def judge(key):
        middleware = [HawserMiddleware(run, key=key)]
        agent = create_agent(GenericFakeChatModel(messages=answers), middleware=middleware)
        return (await agent.ainvoke({"messages": [PROMPT]}))["messages"][-1].content

    return judge


JUDGES = [openai_judge, pydantic_judge, pydantic_judge_without_run, langchain_judge]


class Refunds:
    """A workflow with a branch for each customer. The model approves only its first request."""

    def __init__(self, client, make_judge, *, key_of=lambda _: "judge", is_parallel=True):
        self.first, self.paid = "ann", []
        answers = iter(["yes", "no"])

        @durable.workflow(name="refunds")
        async def refunds(run):
            judge, has_answer = make_judge(run, answers), asyncio.Event()

            async def decide(name):
                if name != self.first:
                    await has_answer.wait()  # stands for a delay that no step records
                answer = await judge(key_of(name))
                has_answer.set()
                if answer == "yes":
                    await run.step(f"pay {name}", self.paid.append, name)
                return answer

            if is_parallel:
                decisions = await asyncio.gather(decide("ann"), decide("ben"))
            else:
                decisions = [await asyncio.create_task(decide(name)) for name in ("ann", "ben")]
            await run.sleep(86400)
            return decisions

        self._client, self._workflow = client, refunds
        assert advance(client, refunds, "run").state == "sleeping"

    def replay(self, first):
        self.first = first
        return advance(self._client, self._workflow, "run", days=2)


@pytest.fixture
def warnings():
    """The warnings that fail a test in the pytest kit."""
    found = []
    branch_labels.ambiguity_listeners.add(found.append)
    yield found
    branch_labels.ambiguity_listeners.discard(found.append)


@pytest.mark.parametrize("judge", JUDGES)
def test_agents_with_one_key_keep_their_answers_in_another_order(db, judge, warnings):  # noqa: F811
    refunds = Refunds(db, judge)
    assert (refunds.replay(first="ben"), refunds.paid, warnings) == (["yes", "no"], ["ann"], [])


@pytest.mark.parametrize("judge", JUDGES)
def test_agents_whose_records_name_no_call_ask_in_another_order(db, judge):  # noqa: F811
    """The test gives the records the fields that 0.5.0 writes."""
    refunds = Refunds(db, judge)
    with db.agent("runs/run").claim(ttl=60) as own:
        state = own.load()
        first, second = [key for key, step in state["steps"].items() if step.pop("agent", None)]
        state["steps"][second]["equal_request"] = first
        own.save(state)
    assert "may get each other's results" in str(refunds.replay(first="ben"))
    assert refunds.paid == ["ann"]


@pytest.mark.parametrize("judge", JUDGES)
def test_agents_with_one_key_need_no_person_in_the_same_order(db, judge):  # noqa: F811
    refunds = Refunds(db, judge)
    assert (refunds.replay(first="ann"), refunds.paid) == (["yes", "no"], ["ann"])


@pytest.mark.parametrize("judge", JUDGES)
def test_agents_with_their_own_keys_keep_their_answers(db, judge, warnings):  # noqa: F811
    refunds = Refunds(db, judge, key_of=str)
    assert (refunds.replay(first="ben"), refunds.paid, warnings) == (["yes", "no"], ["ann"], [])


@pytest.mark.parametrize("judge", JUDGES)
def test_consecutive_agents_may_share_a_key(db, judge, warnings):  # noqa: F811
    refunds = Refunds(db, judge, is_parallel=False)
    assert (refunds.replay(first="ann"), refunds.paid, warnings) == (["yes", "no"], ["ann"], [])


@pytest.mark.parametrize("make_judge", JUDGES)
def test_an_agent_without_a_record_that_overtakes_another_asks(db, make_judge, monkeypatch):  # noqa: F811
    monkeypatch.setattr(replay, "GRACE", 0.1)
    answers, is_replay = iter(["yes", "no"]), False

    @durable.workflow(name="overtake")
    async def overtake(run):
        judge, has_answer = make_judge(run, answers), asyncio.Event()

        async def decide(is_first):
            if not is_first:
                await has_answer.wait()
            answer = await judge("judge")
            if not is_replay:
                await run.ask("Good?")
            has_answer.set()
            return answer

        return await asyncio.gather(decide(not is_replay), decide(is_replay))

    assert "Good?" in str(advance(db, overtake, "run"))
    durable.answer("run", "yes")
    is_replay = True
    assert "has not come to 'judge: answer 1'" in str(advance(db, overtake, "run"))
    assert next(answers) == "no"
