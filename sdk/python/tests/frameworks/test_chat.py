# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the samples of docs/chat.md against the example's strict model, through OpenAI's client."""

import asyncio
import contextlib
import functools
import http.server
import importlib.util
import json
import pathlib
import shutil
import sys
import threading
import urllib.request

import agents
import openai
import pytest
from outside import command, python, working
from pages import blocks
from pydantic_ai import Agent, Conversation
from runs import advance
from streamed import remaining
from wait import until

from hawserdb import durable
from hawserdb.openai import HawserSession, run_agent
from hawserdb.pydantic_ai import HawserConversationStore, HawserDurability

EXAMPLE = pathlib.Path(__file__).parents[2] / "examples/chat"
LOOP, PYDANTIC_AI, OPENAI, BACKEND = blocks("chat.md", "python")[:4]
TOOL = """
def refund(order: int) -> str:
    with open("payments", "a") as file:
        print(order, file=file)
    return "paid"
"""
AGENTS = {
    "pydantic-ai": f"""{PYDANTIC_AI}
from pydantic_ai import Agent, Tool
agent = Agent("openai-chat:mock", name="support", tools=[Tool(refund, requires_approval=True)])
""",
    "openai": f"""{OPENAI}
import agents, openai
model = agents.OpenAIChatCompletionsModel("mock", openai.AsyncOpenAI())
agent = agents.Agent(name="support", model=model, tools=[agents.function_tool(refund, needs_approval=True)])
""",  # noqa: E501
}


class Model(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        messages = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["messages"]
        try:
            self.server.mocks.check(messages)
        except ValueError as error:
            return self.send_error(400, str(error))
        self.server.requests.append(messages)
        if messages[-1]["role"] == "tool" and self.server.outages:
            self.send_response(self.server.outages.pop())
            # OpenAI's client would otherwise retry by itself.
            self.send_header("X-Should-Retry", "false")
            return self.end_headers()
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        with contextlib.suppress(ConnectionError):  # an interrupted client disconnects
            asyncio.run(self.answer(messages))
        return None

    async def answer(self, messages):
        async for piece in self.server.mocks.model(messages):
            self.chunk(
                {"content": piece}
                if isinstance(piece, str)
                else {"tool_calls": [{"index": 0, **piece}]}
            )
            while piece == self.server.endless:
                await asyncio.sleep(0.05)
                self.chunk({"content": "."})
            if piece == "Result: " and self.server.victims:
                (victim := self.server.victims.pop()).kill()
                victim.wait()
                return
        self.chunk({}, "stop")

    def chunk(self, delta, end=None):
        choice = {"index": 0, "delta": {"role": "assistant", **delta}, "finish_reason": end}
        chunk = {
            "id": "mock",
            "object": "chat.completion.chunk",
            "created": 1,
            "model": "mock",
            "choices": [choice],
        }
        self.wfile.write(f"data: {json.dumps(chunk)}\n\n".encode())


@pytest.fixture
def model(monkeypatch):
    spec = importlib.util.spec_from_file_location("chat_mocks", EXAMPLE / "mocks.py")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Model) as server:
        server.mocks, server.requests, server.victims = (
            importlib.util.module_from_spec(spec),
            [],
            [],
        )
        spec.loader.exec_module(server.mocks)
        server.mocks.DELAY, server.endless, server.outages = 0, None, []
        monkeypatch.setenv("OPENAI_BASE_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("OPENAI_API_KEY", "none")
        monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")
        agents.set_tracing_disabled(True)
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        (thread := threading.Thread(target=server.serve_forever, args=[0.01])).start()
        yield server
        server.endless = None
        server.shutdown()
        thread.join()


def roles(messages):
    return " ".join(message["role"] for message in messages)


@pytest.mark.parametrize("order", ["", "uc", "ucut", "ut", "uctt", "ue"])
def test_the_model_rejects_a_broken_conversation(model, order):
    messages = {
        "u": {"role": "user", "content": "hi"},
        "c": {"role": "assistant", "tool_calls": [{"id": "1"}]},
        "t": {"role": "tool", "tool_call_id": "1", "content": "paid"},
        "e": {"role": "assistant", "content": None},
    }
    with pytest.raises(ValueError, match=r"tool call|content"):
        model.mocks.check([messages[letter] for letter in order])


@pytest.mark.parametrize("framework", AGENTS)
def test_a_chat_keeps_its_order_and_its_payment_through_a_kill(db, model, tmp_path, framework):
    """Two messages arrive during an approval; the worker dies in the answer after the payment."""
    (tmp_path / "chats.py").write_text(LOOP + TOOL + AGENTS[framework])
    exec(LOOP + BACKEND, names := {"__name__": "chats"})
    handle, workers = names["handle"], [command("work", "chats", folder=tmp_path)]

    def shown(order):
        return remaining(
            handle,
            lambda value: (
                isinstance(value, dict)
                and value.get("data", {}).get("arguments") == {"order": order}
            ),
        )

    try:
        question = shown(17)[-1]
        handle.send("refund 18")
        handle.send("refund 19")
        model.victims.append(workers[0])
        handle.answer("yes", question=question["question"])
        until(lambda: workers[0].poll() is not None)
        workers.append(command("work", "chats", folder=tmp_path))
        handle.answer("no", question=shown(18)[-1]["question"])
        values = shown(19)
    finally:
        for worker in workers:
            with worker:
                worker.kill()
    text = "".join(
        value if isinstance(value, str) else f"<{value.get('answer', value['type'])}>"
        for value in values
    )
    assert text.startswith("<user><question><yes>Result: paid <user><question><no>Result: ")
    assert roles(history := model.requests[-1]) == "user assistant tool assistant " * 2 + "user"
    assert question["data"] == {
        "tool": "refund",
        "arguments": {"order": 17},
        "call_id": history[2]["tool_call_id"],
    }
    assert (history[2]["content"], (tmp_path / "payments").read_text()) == ("paid", "17\n")


@pytest.mark.parametrize("framework", AGENTS)
def test_an_interrupted_answer_keeps_its_payment(db, model, tmp_path, monkeypatch, framework):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "mocks", model.mocks)
    exec(
        TOOL + AGENTS[framework] + (EXAMPLE / "agent.py").read_text(),
        names := {"__name__": "chats"},
    )
    monkeypatch.syspath_prepend(EXAMPLE.parent)
    reply = importlib.import_module(f"chat_{framework.replace('-', '_')}").reply
    names["reply"], model.endless = functools.partial(reply, agent=names["agent"]), "paid "
    handle = names["chat"].start("1")
    with working(db, names["chat"]):
        handle.send({"text": "refund 17", "interrupt": False})
        until(lambda: handle.status().state in ("waiting", "failed"))
        handle.answer("yes")
        remaining(handle, lambda value: value == ".")
        handle.send({"text": "refund 18", "interrupt": True})
        until(lambda: handle.status().state in ("waiting", "failed"))
        assert handle.status().state == "waiting", handle.status()
    history = model.requests[-1]
    assert roles(history[:3]) == "user assistant tool"
    assert (history[2]["content"], history[-1]["content"], (tmp_path / "payments").read_text()) == (
        "paid",
        "refund 18",
        "17\n",
    )


@pytest.mark.parametrize("loop", ["manual", "example"])
@pytest.mark.parametrize("framework", AGENTS)
def test_an_outage_of_the_model_is_retried_and_keeps_the_payment(
    db, model, tmp_path, monkeypatch, framework, loop
):
    """Pydantic AI raises the error of a streamed request outside of the model's step.

    The turn's step must therefore retry.
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "mocks", model.mocks)
    source = LOOP if loop == "manual" else (EXAMPLE / "agent.py").read_text()
    exec(source + TOOL + AGENTS[framework], names := {"__name__": "chats"})
    if loop == "example":
        monkeypatch.syspath_prepend(EXAMPLE.parent)
        reply = importlib.import_module(f"chat_{framework.replace('-', '_')}").reply
        names["reply"] = functools.partial(reply, agent=names["agent"])
    handle, model.outages = names["chat"].start("1"), [503]
    with working(db, names["chat"]):
        for text in ("refund 17", "refund 18"):
            handle.send(text if loop == "manual" else {"text": text, "interrupt": False})
        until(lambda: handle.status().questions)
        handle.answer("yes")
        until(lambda: handle.status().state in ("waiting", "failed") and handle.status().questions)
        assert handle.status().state == "waiting", handle.status()
        values = remaining(
            handle,
            lambda value: (
                isinstance(value, dict) and "18" in str(value.get("data", {}).get("arguments"))
            ),
        )
    text = "".join(
        value if isinstance(value, str) else f"<{value.get('answer', value['type'])}>"
        for value in values
    )
    assert text.replace("<done>", "") == "<user><question><yes>Result: paid <user><question>"
    assert [roles(messages).split()[-1] for messages in model.requests] == [
        "user",
        "tool",
        "tool",
        "user",
    ]
    assert (tmp_path / "payments").read_text() == "17\n"


def test_the_first_start_of_the_example_compiles_its_reader(db, tmp_path, monkeypatch):
    for folder in ("python/examples/chat", "typescript"):
        ignore = shutil.ignore_patterns("node_modules", "dist", "*.hawser")
        shutil.copytree(EXAMPLE.parents[2] / folder, tmp_path / "sdk" / folder, ignore=ignore)
    for file in EXAMPLE.parents[3].glob("*.json"):  # the npm workspace
        shutil.copy(file, tmp_path)
    monkeypatch.delenv("BROWSER_JS", raising=False)
    monkeypatch.setenv("NODE_ENV", "production")  # by default, npm then omits the compiler
    example = tmp_path / "sdk/python/examples/chat"
    with python("app.py", "0", "--no-worker", folder=example) as app:
        try:
            url = next(line for line in app.stdout if line.startswith("Open ")).split()[-1]
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"{url}/browser.js", timeout=120
            ) as response:
                assert b"export function watchStream" in response.read()
        finally:
            app.terminate()


def test_a_turn_of_another_run_does_not_split_a_tool_call(db, model):
    @agents.function_tool(needs_approval=True)
    def refund(order: int) -> str:
        return "paid"

    @durable.workflow
    async def turn(run, text):
        async with openai.AsyncOpenAI() as client:
            agent = agents.Agent(
                name="support",
                model=agents.OpenAIChatCompletionsModel("mock", client),
                tools=[refund],
            )
            await run_agent(run, agent, text, session=HawserSession("chat", db), stream=True)

    assert advance(db, turn, "1", args=["refund 17"]).questions
    turn.run("2", "are you there")
    durable.answer("1", "yes")
    turn.run("1", "refund 17")
    turn.run("3", "thanks")
    assert roles(model.requests[-1]) == "user assistant tool user assistant assistant user"


@pytest.mark.parametrize("crashes", [False, True])
def test_a_replay_neither_loads_nor_saves_a_conversation_again(db, crashes):
    """The second save follows a replay, and needs the revision of the first.

    A crash loses the record of the first write.
    """

    class Crash(BaseException):
        pass

    class Store(HawserConversationStore):
        def _write(self, *args):
            writes.append(super()._write(*args))
            if crashes and len(writes) == 1:
                raise Crash

    agent, store, writes = Agent("test", capabilities=[HawserDurability()]), Store(db), []

    @durable.workflow
    async def turns(run):
        first = await agent.run(
            "one", conversation=await store.load("chat") or Conversation(conversation_id="chat")
        )
        entries = await store.save(first)
        await run.ask("Continue?")
        entries += await store.save(await agent.run("two", conversation=first.conversation))
        return [entry.id for entry in entries]

    if crashes:
        with pytest.raises(Crash):
            advance(db, turns, "1")
    assert list(advance(db, turns, "1").questions) == ["Continue?"]
    durable.answer("1", "yes")
    ids = advance(db, turns, "1")
    assert [entry.id for entry in asyncio.run(store.load_entries("chat"))] == ids
    assert (len(ids), len(writes)) == (4, 2)
