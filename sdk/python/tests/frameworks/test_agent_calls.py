# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The steps and approvals of an agent belong to one call of that agent."""

import asyncio

import pytest
from langchain.agents import create_agent
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from langchain_core.messages import AIMessage
from runs import advance, db  # noqa: F401

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware
from model.replays import langchain_clerk, openai_clerk, pydantic_ai_clerk

# ruff: noqa: F811

every_clerk = pytest.mark.parametrize(
    "clerk", [openai_clerk, pydantic_ai_clerk, langchain_clerk], ids=lambda each: each.__name__
)


def answer_all(db, workflow, answers):
    """Give each answer to the first open question, and return the run's result or status."""
    for answer in answers:
        durable.answer("run", answer, question=min(advance(db, workflow, "run").questions))
    return advance(db, workflow, "run")


@every_clerk
def test_a_second_call_with_the_same_ids_has_its_own_steps_and_approvals(db, clerk):
    paid = []

    @durable.workflow(name="shop")
    async def shop(run):
        converse = clerk.make(run, paid.append, approvals=True, repeats=clerk is not openai_clerk)
        for customer in ("ann", "ben"):
            await converse(customer, f"Pay {customer}")

    assert answer_all(db, shop, ["no", "yes", "yes", "no"]) is None
    assert paid == ["ann 1", "ben 0"]


@every_clerk
@pytest.mark.parametrize("is_equal", [False, True])
def test_agents_in_renamed_branches_repeat_nothing(db, clerk, is_equal):
    paid, outputs = [], []

    @durable.workflow(name="shop")
    async def shop(run):
        converse = clerk.make(run, paid.append)
        converse.__name__ = shop._code
        calls = (converse(name, "Pay" if is_equal else name) for name in ("ann", "ben"))
        outputs.append(sorted(await asyncio.gather(*calls)))
        await run.sleep(86400)

    advance(db, shop, "run")
    shop._code = "renamed"  # stands for a deploy, and names the function of the branches
    if is_equal:
        assert "each other's results" in str(advance(db, shop, "run"))
        durable.answer("run", "continue")
    assert advance(db, shop, "run").state == "sleeping"
    assert advance(db, shop, "run", days=2) is None
    assert (len(paid), outputs) == (4, outputs[:1] * 3)


@every_clerk
def test_reordered_agents_with_equal_prompts_ask_once(db, clerk):
    paid, names = [], ["ann", "ben"]

    @durable.workflow(name="shop")
    async def shop(run):
        converse = clerk.make(run, paid.append)
        await asyncio.gather(*(converse(name, "Pay") for name in names))
        await run.sleep(86400)

    advance(db, shop, "run")
    names.reverse()
    assert "each other's results" in str(advance(db, shop, "run"))
    durable.answer("run", "continue")
    assert advance(db, shop, "run").state == "sleeping"
    assert (advance(db, shop, "run", days=2), len(paid)) == (None, 4)


@pytest.mark.parametrize("amounts", [(1, 2), (1, 1)])
def test_calls_of_one_response_with_one_id_have_their_own_approvals(db, amounts):
    """Only LangChain accepts such a response."""
    paid = []
    calls = [{"name": "pay", "args": {"amount": amount}, "id": "0"} for amount in amounts]
    responses = iter([AIMessage("", tool_calls=calls), "done"])

    class Model(GenericFakeChatModel):
        def bind_tools(self, *_, **__):
            return self

    def pay(amount: int) -> None:
        """Pay."""
        paid.append(amount)

    @durable.workflow(name="shop")
    async def shop(run):
        middleware = [HawserMiddleware(run, ask=["pay"])]
        agent = create_agent(Model(messages=responses), [pay], middleware=middleware)
        await agent.ainvoke({"messages": ["Pay"]})

    assert (answer_all(db, shop, ["yes", "no"]), paid) == (None, [1])
