# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The deploy check and forced replays, with each adapter and with the chat example."""

import asyncio
import sys

import pytest
import test_chat
from runs import advance
from test_chat import AGENTS, EXAMPLE, LOOP, TOOL

from hawserdb import durable
from hawserdb.durable._commands import check
from hawserdb.testing import plugin
from hawserdb.testing.workflows import Kit

hawser, model = plugin.hawser, test_chat.model

LANGCHAIN = """
import openai
from hawserdb.langchain import HawserMiddleware
from langchain.agents import create_agent
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import convert_to_messages, convert_to_openai_messages
from langchain_core.outputs import ChatGeneration, ChatResult
from langchain_core.tools import tool

class Model(BaseChatModel):
    _llm_type = "mock"

    def bind_tools(self, tools, **_):
        return self

    def _generate(self, messages, *_, **__):
        with openai.OpenAI() as client:
            chunks = [*client.chat.completions.create(model="mock", messages=convert_to_openai_messages(messages), stream=True)]
        [message] = convert_to_messages([{"content": "", **chunks[0].choices[0].delta.to_dict()}])
        return ChatResult(generations=[ChatGeneration(message=message)])

def agent(run):
    tools = [tool(refund, description="Pays.")]
    return create_agent(Model(), tools, middleware=[HawserMiddleware(run, ask=["refund"], stream=True)])

async def reply(run, history, text):
    return (await agent(run).ainvoke({"messages": [*history, ("user", text)]}))["messages"][len(history):]
"""  # noqa: E501
TASK = """
from hawserdb import durable

@durable.workflow(stream_questions=True)
async def chat(run):
    text = await run.receive()
    await reply(run, [], text)
    await run.receive()
"""
BLOCKING = (
    TASK.replace("async ", "").replace("await ", "")
    + 'reply = lambda run, _, text: agent(run).invoke({"messages": text})'
)
SESSION = """
from hawserdb.openai import HawserSession
reply = lambda run, _, text: run_agent(run, agent, text, session=HawserSession("ada"), stream=True)
"""
REPLIES = AGENTS | {"langchain": LANGCHAIN}
PROGRAMS = {
    **{f"task-{name}": reply + TASK for name, reply in REPLIES.items()},
    **{f"chat-{name}": reply + LOOP for name, reply in AGENTS.items()},
    "task-blocking": LANGCHAIN + BLOCKING,
    "task-session": AGENTS["openai"] + SESSION + TASK,
    "chat-example": "import mocks; mocks.refund = lambda order, key, pay=refund: pay(order)\n"
    + (EXAMPLE / "agent.py").read_text(),
}


@pytest.fixture(params=PROGRAMS)
def program(request, model, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "mocks", model.mocks)
    exec(TOOL + PROGRAMS[request.param], names := {"__name__": "chats"})
    message = (
        {"text": "refund 17", "interrupt": False}
        if request.param == "chat-example"
        else "refund 17"
    )
    return names, message, request.param.startswith("chat")


def test_replays_repeat_no_call_and_the_check_is_true_after_every_save(
    model, program, hawser, monkeypatch, tmp_path
):
    names, message, has_turns = program
    chat, reply, respond, replies, calls = names["chat"], names["reply"], model.mocks.model, [], []
    names["reply"] = lambda *args: replies.append(None) or reply(*args)
    model.mocks.model = lambda messages: calls.append(None) or respond(messages)
    with Kit() as kit:  # its worker stops before the check
        kit.worker(chat, replay_always=True)
        (handle := chat.start("r")).send(message)
        kit.until_idle()
        handle.answer("yes")
        kit.until_idle()
    assert (handle.status().state, len(calls)) == ("sleeping", 2)
    assert len(replies) >= 5  # the first call, the answer, and three steps
    if session := names.get("HawserSession"):
        assert len(asyncio.run(session("ada", hawser).get_items())) == 4

    run = hawser.agent("runs/r")
    for version in run.versions():
        name = "asking" if version.labels["run"] == "waiting" else version.number
        hawser.agent(f"runs/{name}").save(run.load(version=version.number), labels=version.labels)
    methods, request = set(), hawser._transport.request

    def verdicts(*ids):
        runs = {
            run: labels for run, labels in check.unfinished(hawser).items() if run in ids or not ids
        }
        with monkeypatch.context() as patch:
            patch.setattr(
                hawser._transport,
                "request",
                lambda *args, **options: methods.add(args[0]) or request(*args, **options),
            )
            return {
                found.run: found[2:] for found in check.Checker(hawser, "chats", [chat]).check(runs)
            }

    versions = [agent.version for agent in hawser.agents()]
    found = verdicts()
    hidden = (
        check.UNCHECKED,
        "step 'turn 1' is unfinished, and the check cannot replay the records inside it",
    )
    assert (found["r"], found["asking"]) == (
        (check.CONTINUES, ""),
        hidden if has_turns else (check.CONTINUES, ""),
    )
    appending = {
        one for one in found.values() if one[0] == check.UNCHECKED and "session add_items" in one[1]
    }
    assert set(found.values()) - appending == {found["r"], found["asking"]}

    names["reply"] = lambda run, history, text, *rest: reply(run, history, text.upper(), *rest)
    verdict, difference = verdicts("asking")["asking"]
    assert (methods, len(calls), (tmp_path / "payments").read_text()) == ({"GET"}, 2, "17\n")
    assert [agent.version for agent in hawser.agents()] == versions  # a session has its own client
    assert verdict == (check.UNCHECKED if has_turns else check.ASKS)
    if not has_turns:
        durable.answer("asking", "yes")
        assert list(advance(hawser, chat, "asking").questions) == [difference]
