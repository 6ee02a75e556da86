# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import os
import pickle

import aged
import pytest

from hawserdb import Agent, Conflict, Hawser, Invalid, NotFound, VersionGone, testing


def test_saves_on_top_of_what_it_loaded(hawser: testing.Server, agent: Agent) -> None:
    assert agent.load(default={"step": 0}) == {"step": 0}
    assert agent.save(
        {"step": 1}, labels={"who": "ä, b=c", "empty": ""}, schema="s1"
    ).number == aged.version(1)
    other = hawser.agent(agent.name)
    with pytest.raises(Conflict, match=r"load\(\)") as refused:
        other.save({"step": 5})  # this handle has loaded nothing, so it can only create the agent
    assert refused.value.head == aged.version(1)
    assert refused.value.version is not None
    assert other.load() == {"step": 1}
    other.save({"step": 2})
    with pytest.raises(Conflict):
        agent.save({"step": 2})
    agent.save({"step": 3}, overwrite=True)
    assert agent.load() == {"step": 3}
    assert agent.load(version=aged.version(1)) == {"step": 1}
    assert agent.load(label={"who": "ä, b=c"}) == {"step": 1}
    assert agent.head == aged.version(3)
    versions = list(agent.versions())
    assert [v.number for v in versions] == [aged.version(3), aged.version(2), aged.version(1)]
    assert versions[2].labels == {"who": "ä, b=c", "empty": ""}
    assert versions[2].schema == "s1"
    assert versions[2].instance == hawser.instance
    assert [v.number for v in agent.versions(limit=2)] == [aged.version(3), aged.version(2)]
    assert [v.number for v in agent.versions(label={"empty": ""})] == [aged.version(1)]
    assert pickle.loads(pickle.dumps(refused.value)).head == aged.version(1)


def test_overwrites_what_is_not_there(agent: Agent) -> None:
    assert agent.save("new", overwrite=True).number == aged.version(1)


def test_deletes_what_it_knows(hawser: testing.Server, agent: Agent) -> None:
    agent.save(b"\xff")
    other = hawser.agent(agent.name)
    assert other.load() == b"\xff"
    agent.save(b"")
    with pytest.raises(Conflict):
        other.delete()
    agent.delete()
    with pytest.raises(NotFound):
        agent.load()
    with pytest.raises(NotFound):
        hawser.agent(agent.name).delete()
    assert agent.save("again").number > aged.version(2)


def test_lists_agents(hawser: testing.Server) -> None:
    with Hawser(hawser.url, namespace="other") as other:
        for name in ("crew/rät ?", "crew/b%2F", "else"):
            other.agent(name).save(name)
        assert [(a.name, a.head) for a in other.agents("crew")] == [
            ("crew/b%2F", aged.version(1)),
            ("crew/rät ?", aged.version(1)),
        ]
        assert other.agent("crew/b%2F").load() == "crew/b%2F"
        assert [a.name for a in other.agents(limit=1)] == ["crew/b%2F"]
    assert not list(hawser.agents("else"))


def test_a_growing_state_costs_what_is_new(agent: Agent) -> None:
    lines = [os.urandom(16).hex() for _ in range(2000)]
    agent.save(lines)
    for _ in range(10):
        lines.append(os.urandom(16).hex())
        version = agent.save(lines)
        assert version.stored_size < 200 < 60_000 < version.size


def test_refuses_names_and_labels_that_are_no_strings(hawser: testing.Server, agent: Agent) -> None:
    with pytest.raises(TypeError, match="agent name must be a string, not 7"):
        hawser.agent(7)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="label 'step' is 3"):
        agent.save(1, labels={"step": 3})  # type: ignore[dict-item]


def test_refuses_bad_names_and_addresses(hawser: testing.Server) -> None:
    with pytest.raises(Invalid):
        hawser.agent("a//b").save(1)
    with pytest.raises(Invalid, match="contains no address"):
        Hawser(" , ")
    with pytest.raises(Invalid, match="is neither a node address"):
        Hawser("ftp://x")


@pytest.mark.skipif(not hasattr(os, "fork"), reason="there is no fork here")
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_works_after_a_fork(hawser: testing.Server, agent: Agent) -> None:
    agent.save(0)
    children = []
    for number in range(20):
        child = os.fork()
        if child == 0:
            try:
                hawser.agent(f"{agent.name}/{number}").save(hawser.instance)
                os._exit(0)
            finally:
                os._exit(1)
        children.append(child)
        agent.save(number)
    assert {os.waitpid(child, 0)[1] for child in children} == {0}
    instances = {hawser.agent(f"{agent.name}/{number}").load() for number in range(20)}
    assert len(instances) == 20
    assert hawser.instance not in instances


def test_version_of_a_time(agent: Agent) -> None:
    """A time selects its version, and never an older one if that version was removed."""
    saved = [agent.save(step) for step in range(3)]
    assert [each.number for each in agent.versions(at=saved[1].created_at)] == [saved[1].number]
    agent.remove(saved[1].number)
    with pytest.raises(VersionGone, match="nearest versions"):
        list(agent.versions(at=saved[1].created_at))
