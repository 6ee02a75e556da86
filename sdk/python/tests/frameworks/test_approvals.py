# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A recorded decision about a tool call counts in each replay, whatever the rule returns then."""

from __future__ import annotations

import json
import pathlib
import secrets

import agents
import pytest
from agents.items import TResponseOutputItem
from agents.testing import ScriptedModel, assistant_message
from continuing import finish
from langchain.agents.middleware import ToolRetryMiddleware, wrap_tool_call
from openai._models import construct_type
from scripted_agents import FRAMEWORKS, langchain_agent, openai_agent, pydantic_agent, workflow_of

from hawserdb import durable
from hawserdb.durable.run import Stopped
from hawserdb.openai import run_agent
from hawserdb.pydantic_ai import HawserDurability

GOOD = ("Good?", "yes")
RECORDED = pathlib.Path(__file__).with_name("approvals_of_0_4_0.json")
every_framework = pytest.mark.parametrize("framework", FRAMEWORKS)

calls: list[str] = []


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


def tool(name):
    def call(context):
        calls.append(name)

    call.__name__ = name
    return call


def shop(framework):
    """Return a workflow whose model calls three tools in parallel."""
    return workflow_of(framework, dict, [[tool("charge_a"), tool("look"), tool("charge_b")]])


def require_approval(monkeypatch, *names):
    monkeypatch.setattr(
        "scripted_agents.needs_approval", lambda function: function.__name__ in names
    )


def execute(hawser, workflow, run):
    """Continue a run until it waits, and return its open questions."""
    with pytest.raises(Stopped), hawser.agent(f"runs/{run}").claim(ttl=60) as own:
        workflow._continue(own)
    return sorted(durable.status(run, hawser=hawser).questions)


def start(hawser, workflow):
    workflow.start(run := secrets.token_hex(8), hawser=hawser)
    return run


def answer_all(hawser, workflow, run, answers):
    """Answer the questions about tools by the tools' names, until the run asks "Good?"."""
    while (questions := execute(hawser, workflow, run)) != ["Good?"]:
        [name] = [name for name in answers if f"call {name} " in questions[0]]
        durable.answer(run, answers.pop(name), question=questions[0], hawser=hawser)
    assert not answers


def end(hawser, workflow, run):
    durable.answer(run, "yes", question="Good?", hawser=hawser)
    finish(hawser, workflow, run=run)


@every_framework
@pytest.mark.parametrize("answer", ["yes", "no"])
def test_an_open_question_stays_after_the_approval_is_removed(
    hawser, monkeypatch, framework, answer
):
    require_approval(monkeypatch, "charge_a")
    run = start(hawser, workflow := shop(framework))
    questions = execute(hawser, workflow, run)
    require_approval(monkeypatch)
    assert execute(hawser, workflow, run) == questions
    assert "charge_a" not in calls
    answer_all(hawser, workflow, run, {"charge_a": answer})
    end(hawser, workflow, run)
    assert sorted(calls) == ["charge_a"] * (answer == "yes") + ["charge_b", "look"]


@every_framework
@pytest.mark.parametrize(
    "later",
    [(), ("charge_a",), ("charge_b",), ("look",), ("charge_a", "look", "charge_b")],
    ids=str,
)
def test_a_finished_turn_replays_under_any_rule(hawser, monkeypatch, framework, later):
    run = start(hawser, workflow := shop(framework))
    answer_all(hawser, workflow, run, {"charge_a": "no", "charge_b": "yes"})
    require_approval(monkeypatch, *later)
    end(hawser, workflow, run)
    assert sorted(calls) == ["charge_b", "look"]


@every_framework
@pytest.mark.parametrize("cut", ["refused", "finished"])
@pytest.mark.parametrize("later", [(), ("charge_b", "look")], ids=str)
def test_decisions_that_0_4_0_has_recorded_count(hawser, monkeypatch, framework, cut, later):
    """In the file, a person has refused "charge_a".

    In the finished runs, the other two tools have run.
    """
    hawser.agent(f"runs/{(run := secrets.token_hex(8))}").save(
        json.loads(RECORDED.read_text())[framework][cut]
    )
    require_approval(monkeypatch, *later)
    workflow, asked, expected = shop(framework), [], []
    # It has asked about both charges at once, before any tool ran.
    if cut == "refused" and framework.startswith("langchain"):
        asked, expected = {"charge_b", *later}, ["charge_b", "look"]
    elif cut == "refused":
        asked, expected = {"charge_b"} & {*later}, ["charge_b"]
    answer_all(hawser, workflow, run, dict.fromkeys(asked, "yes"))
    end(hawser, workflow, run)
    assert sorted(calls) == expected


@pytest.mark.parametrize("framework", ["langchain", "langchain_sync"])
def test_the_repeat_of_a_refused_call_stays_refused_after_the_approval_is_removed(
    hawser, monkeypatch, framework
):
    run = start(hawser, workflow := workflow_of(framework, dict, [[tool("charge")]] * 2))
    answer_all(hawser, workflow, run, {"charge": "no"})
    require_approval(monkeypatch)
    end(hawser, workflow, run)
    assert calls == []


def twice(framework, before=lambda key: None):
    """Return a workflow with two conversations, whose model uses one id for the same call."""
    turns = [[tool("charge")]]

    @durable.workflow(name=f"twice:{framework}")
    async def converse(run):
        for key in ("first", "second"):
            before(key)
            if framework == "openai":
                await run_agent(run, openai_agent(turns), "Go!", key=key)
            else:
                await pydantic_agent(turns).run(
                    "Go!", capabilities=[HawserDurability(run, key=key)]
                )
        await run.ask("Good?")

    return converse


@pytest.mark.parametrize("framework", ["openai", "pydantic_ai"])
def test_one_approval_allows_one_call(hawser, framework):
    subject = "Agent 'clerk'" if framework == "openai" else "The agent"
    question = f"{subject} wants to call charge with {{}} (charge). Allow it?"
    finish(hawser, twice(framework), (question, "yes"), (f"{question} #2", "no"), GOOD)
    assert calls == ["charge"]


@pytest.mark.parametrize("framework", ["openai", "pydantic_ai"])
@pytest.mark.parametrize("answer", ["yes", "no"])
def test_a_question_does_not_go_to_an_earlier_call_with_the_same_id(
    hawser, monkeypatch, framework, answer
):
    workflow = twice(
        framework, lambda key: require_approval(monkeypatch, *["charge"] * (key == "second"))
    )
    finish(hawser, workflow, ("", answer), GOOD)
    assert calls == ["charge"] * (2 if answer == "yes" else 1)


def langchain_workflow(turns, middleware):
    @durable.workflow(name="with:middleware")
    def converse(run):
        langchain_agent(run, turns, middleware=middleware).invoke({"messages": ["Go!"]})
        run.ask("Good?")

    return converse


def test_a_call_that_middleware_retries_needs_one_approval(hawser):
    def charge(context):
        calls.append("charge")
        if len(calls) == 1:
            raise ValueError("try again")

    finish(
        hawser,
        langchain_workflow([[charge]], [ToolRetryMiddleware(initial_delay=0, jitter=False)]),
        ("The agent", "yes"),
        GOOD,
    )
    assert calls == ["charge"] * 2


def test_a_refused_call_whose_arguments_a_deploy_changes_gets_a_new_question(hawser, monkeypatch):
    @wrap_tool_call
    def add_currency(request, handler):
        return handler(
            request.override(tool_call={**request.tool_call, "args": {"currency": "EUR"}})
        )

    run = start(hawser, workflow := langchain_workflow([[tool("charge")]], []))
    execute(hawser, workflow, run)
    durable.answer(run, "no", hawser=hawser)
    require_approval(monkeypatch)
    workflow = langchain_workflow([[tool("charge")]], [add_currency])
    finish(
        hawser,
        workflow,
        ('The agent wants to call charge with {"currency": "EUR"}', "no"),
        GOOD,
        run=run,
    )
    assert calls == []


def openai_workflow(item, make_tool):
    """Return a workflow whose model responds with an item.

    The result is the last item that the model gets.
    """

    class Model(ScriptedModel):
        async def get_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
            answer = (
                assistant_message(json.dumps(input[-1]))
                if input[1:]
                else construct_type(type_=TResponseOutputItem, value=item)
            )
            return await ScriptedModel([[answer]]).get_response(
                system_instructions, input, *args, **kwargs
            )

    @durable.workflow(name="with:item")
    async def converse(run):
        agents.set_tracing_disabled(True)
        return json.loads(
            (
                await run_agent(
                    run, agents.Agent(name="clerk", model=Model([]), tools=[make_tool()]), "Go!"
                )
            ).final_output
        )

    return converse


def test_a_refused_patch_is_not_applied(hawser):
    editor = type("Editor", (), {"delete_file": staticmethod(calls.append)})()
    item = {
        "type": "apply_patch_call",
        "call_id": "p",
        "status": "completed",
        "operation": {"type": "delete_file", "path": "a"},
    }
    run = start(
        hawser,
        workflow := openai_workflow(
            item, lambda: agents.ApplyPatchTool(editor, needs_approval=True)
        ),
    )
    execute(hawser, workflow, run)
    durable.answer(run, "no", hawser=hawser)
    outcome = finish(hawser, openai_workflow(item, lambda: agents.ApplyPatchTool(editor)), run=run)
    assert outcome["status"] == "failed"
    assert calls == []


def test_a_new_callback_does_not_approve_a_refused_call_of_a_hosted_server(hawser):
    item = {
        "type": "mcp_approval_request",
        "id": "m",
        "name": "pay",
        "arguments": "{}",
        "server_label": "bank",
    }
    config = {"type": "mcp", "server_label": "bank", "require_approval": "always"}
    run = start(hawser, workflow := openai_workflow(item, lambda: agents.HostedMCPTool(config)))
    execute(hawser, workflow, run)
    durable.answer(run, "no", hawser=hawser)
    workflow = openai_workflow(
        item, lambda: agents.HostedMCPTool(config, on_approval_request=lambda _: {"approve": True})
    )
    assert finish(hawser, workflow, run=run)["approve"] is False
