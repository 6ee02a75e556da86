# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A client stays with its cluster, follows a recovery, and never returns to the old cluster."""

import contextlib
import json
import subprocess

import pytest
from relay import impatient
from wait import until

from hawserdb import Hawser, HawserError, Invalid, testing
from hawserdb._transport.http import Transport
from hawserdb.dev import binary
from model.layout import Layout


def answers(url):
    with contextlib.suppress(HawserError), Hawser(url, timeout=1) as client:
        return client.call("GET", "agents")
    return None


def test_never_returns_to_the_cluster_that_a_recovery_has_replaced(tmp_path):
    names = ["n0", "n1", "n2"]
    layout = Layout(tmp_path, names)
    urls = [layout.url(name) for name in names]

    @contextlib.contextmanager
    def running(*nodes):
        with contextlib.ExitStack() as stack:
            for i in nodes:
                process = stack.enter_context(subprocess.Popen(layout.command(names[i])))
                stack.callback(process.kill)
            until(lambda: all(answers(urls[i]) for i in nodes))
            yield

    with Hawser(",".join(urls), timeout=60) as client:
        counter = client.agent("counter")
        with running(0, 1, 2):
            counter.save(2)
            with Hawser(urls[0], timeout=60) as survivor:
                assert survivor.agent("counter").load() == 2
        subprocess.run(
            [binary(), "cluster", "recover", tmp_path / "n0", "--in-place", "--yes"], check=True
        )
        with running(0):
            counter.save(counter.load() + 3)
        with running(1, 2):
            with Hawser(urls[1], timeout=60) as newcomer:
                assert newcomer.agent("counter").load() == 2
            with impatient(client), pytest.raises(HawserError):
                counter.load()
            settings = json.loads(json.dumps({**client._transport.settings(), "urls": urls[1]}))
            renewer = Transport.from_settings(settings)
            with pytest.raises(HawserError):
                renewer.call("GET", "agents", timeout=1)
            renewer._pin.is_given = False  # a local client that reaches only old nodes
            with pytest.raises(HawserError, match="restart the program"):
                renewer.call("GET", "agents", timeout=3)
            with running(0):
                assert counter.load() == 5


@pytest.fixture(scope="module")
def newer(hawser):
    with testing.server() as server:
        yield server


def test_skips_a_node_of_an_unrelated_cluster(hawser, newer, agent):
    agent.save("own")
    with Hawser(f"{hawser.url},{newer.url}", timeout=60) as client:
        assert client.agent(agent.name).load() == "own"
        client._transport._preferred = 1
        assert client.agent(agent.name).load() == "own"


@pytest.mark.parametrize("is_local", [True, False])
def test_follows_a_replaced_cluster_only_on_this_machine(hawser, newer, agent, is_local):
    agent.save("own")
    with Hawser(hawser.url, timeout=5) as client:
        assert client.agent(agent.name).load() == "own"
        client._transport._endpoints, client._transport.is_local = (
            newer._transport._endpoints,
            is_local,
        )
        if is_local:
            assert client.agent(agent.name).load(default="new") == "new"
        else:
            with pytest.raises(HawserError, match="restart the program") as refused:
                client.agent(agent.name).save("new")
            assert refused.value.code == "wrong_cluster"
            assert newer.agent(agent.name).load(default=None) is None


def test_the_environment_selects_the_cluster(hawser, newer, agent, monkeypatch):
    agent.save("own")
    monkeypatch.setenv(
        "HAWSER_CLUSTER", hawser.call("GET", "agents").headers["Cluster-Id"].partition(".")[0]
    )
    monkeypatch.setenv("HAWSER_URL", f"{newer.url},{hawser.url}")
    with Hawser() as client, Hawser(newer.url) as explicit:
        assert (client.agent(agent.name).load(), explicit.agent(agent.name).load(default=None)) == (
            "own",
            None,
        )
    monkeypatch.setenv("HAWSER_CLUSTER", "production")
    with pytest.raises(Invalid, match="HAWSER_CLUSTER"):
        Hawser()
