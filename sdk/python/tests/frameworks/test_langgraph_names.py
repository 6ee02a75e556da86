# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A thread is continued only by the graph that ran it.

In these tests, SystemExit stands for a crash.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import uuid

import pytest
from graphs import State, at
from langgraph.func import entrypoint
from langgraph.graph import START, StateGraph
from langgraph.types import interrupt
from wait import until

from hawserdb import Invalid
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph._runs import request, run
from hawserdb.langgraph.values import load

CALLS = ["unfinished", "aunfinished", "resume", "aresume", "answered"]


@dataclasses.dataclass
class App:
    """Graphs with equal nodes. Each leaves a thread for ``call``, and continues threads with it."""

    saver: HawserSaver
    call: str
    finished: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    is_leaving: bool = False

    def graph(self, name, node="model"):
        def work(_, config):
            if self.call == "answered":
                interrupt("sure?")
            elif self.is_leaving:
                raise SystemExit
            self.finished.append((name, config["configurable"]["thread_id"]))

        builder = StateGraph(State).add_node(node, work).add_edge(START, node)
        return builder.compile(checkpointer=self.saver, name=name)

    def leave(self, graph, thread):
        """Leave a thread crashed, or with an answer from the console."""
        self.is_leaving = True
        with contextlib.suppress(SystemExit):
            graph.invoke({"messages": []}, at(thread), durability="sync")
        self.is_leaving = False
        if self.call == "answered":
            agent = self.saver.agent(thread)
            body = json.dumps({"version": agent.show().head, "answer": "yes"}).encode()
            self.saver.hawser.call("POST", f"answers/{agent.name}", body=body)

    def finish(self, graph, last, **options):
        """Continue threads up to ``last``, which must have been left last and sort last."""

        def is_done():
            return self.labels(last).get("status") == "done"

        async def main():
            if self.call == "aresume":
                async with self.saver.aresume(graph, concurrency=1, **options):
                    await asyncio.to_thread(until, is_done)
            else:
                async for config in self.saver.aunfinished(graph, **options):
                    await graph.ainvoke(None, config)

        if self.call in ("aresume", "aunfinished"):
            asyncio.run(main())
        elif self.call == "resume":
            with self.saver.resume(graph, concurrency=1, **options):
                until(is_done)
        else:
            with contextlib.closing(getattr(self.saver, self.call)(graph, **options)) as configs:
                for config in configs:
                    graph.invoke(None, config)
                    if is_done():
                        break

    def labels(self, thread):
        return self.saver.agent(thread).show().version.labels


@pytest.fixture
def app(hawser, call):
    return App(HawserSaver(hawser, prefix=f"names-{uuid.uuid4()}", ttl=60), call)


@pytest.mark.parametrize("call", CALLS)
def test_a_graph_gets_only_its_own_and_adopted_threads(app):
    admin = app.graph("admin")
    for thread, name in {"a": "support", "b": None, "c": "admin"}.items():
        app.leave(app.graph(name), thread)
    app.finish(admin, "c")
    assert app.finished == [("admin", "c")]
    app.finish(app.graph("helpdesk"), "a", former_names=["support"])
    app.finish(app.graph("named"), "b", former_names=["LangGraph"])
    assert app.finished[1:] == [("helpdesk", "a"), ("named", "b")]
    record = app.saver._logs[app.saver.agent("a").name].read(None)
    assert request.Request.load(app.saver.serde, record).graph == "helpdesk"
    # The Python package of 0.9.0 rejects a request with another field.
    assert "graph" not in load(app.saver.serde, record.request)


@pytest.mark.parametrize("call", CALLS)
def test_a_graph_without_a_name_is_refused_at_the_call(app):
    async def main():
        with pytest.raises(Invalid, match=r'no name.*former_names=\["LangGraph"\]'):
            getattr(app.saver, app.call)(app.graph(None))
        with pytest.raises(TypeError, match="a list of names"):
            getattr(app.saver, app.call)(app.graph("new"), former_names="old")
        if "resume" not in app.call:
            with pytest.raises(Invalid, match="pass the graph"):
                getattr(app.saver, app.call)()

    asyncio.run(main())


@pytest.mark.parametrize("call", ["unfinished", "answered"])
def test_another_graph_refuses_the_config_and_leaves_the_thread(app):
    support, admin = app.graph("support"), app.graph("admin")
    app.leave(support, "t")
    with contextlib.closing(getattr(app.saver, app.call)(support)) as configs:
        config = next(configs)
        for given in (config, at()) if app.call == "unfinished" else (config,):
            with pytest.raises(Invalid, match="belongs to the graph 'support'"):
                admin.invoke(None, given)
    app.finish(support, "t")
    assert app.finished == [("support", "t")]


@pytest.mark.parametrize("call", ["unfinished", "resume", "answered"])
def test_a_thread_without_a_stored_name_goes_to_a_graph_with_its_node(app, monkeypatch):
    with monkeypatch.context() as patch:  # as in 0.9.0, only the topic has a name
        patch.setattr(run, "DEFAULT_NAME", "")
        dump = request.Request.dump
        patch.setattr(
            request.Request,
            "dump",
            lambda it, serde: dump(dataclasses.replace(it, graph=""), serde),
        )
        app.leave(app.graph("support"), "a")
        for thread, node in {"b": "other", "c": "model"}.items():
            nameless = app.graph(None, node)
            nameless.name = None
            app.leave(nameless, thread)
    app.finish(app.graph("admin"), "c")
    app.finish(app.graph("second", "other"), "b")
    assert app.finished == [("admin", "c"), ("second", "b")]


@pytest.mark.parametrize("call", ["unfinished"])
def test_an_entrypoint_gets_its_name_from_the_attribute(app):
    @entrypoint(checkpointer=app.saver)
    def workflow(_):
        if app.is_leaving:
            raise SystemExit

    workflow.name = "workflow"
    app.leave(workflow, "t")
    assert list(app.saver.unfinished(app.graph("admin"))) == []
    app.finish(workflow, "t")
    assert app.labels("t")["status"] == "done"


@pytest.mark.parametrize("call", ["unfinished"])
def test_a_plain_call_continues_the_thread_of_any_graph(app):
    app.leave(app.graph("support"), "t")
    app.graph(None).invoke(None, at())
    app.graph("admin").invoke({"messages": []}, at())
    assert app.finished == [(None, "t"), ("admin", "t")]
