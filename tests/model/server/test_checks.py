# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Each allowance in the checks of the subject ``server`` still fails at its boundary."""

import dataclasses

import pytest

from model.graphs.runs import Run, compare
from model.invariants import Violation
from model.server.oracle import Oracle
from model.server.states import ThreadView
from model.server.turns import Turn, check_repeats

VIEW = ThreadView(
    messages=["human: hello"],
    laps=0,
    step=2,
    next=["pay"],
    questions=[],
    failed=[],
    values={"budget": 1},
)
# The root step, the namespace and the innermost step of each call. The node "research" calls a
# subgraph.
STEPS = {
    "plan": ("1", "", "1"),
    "research": ("2", "", "2"),
    "search": ("2", "research", "a"),
    "read": ("2", "research", "b"),
}


def turn_that_repeats(names, durability="sync"):
    calls = {
        name: {
            "type": "call",
            "name": name,
            "input": [],
            "config": {},
            "checkpoint": root,
            "graph": graph,
            "step": step,
        }
        for name, (root, graph, step) in STEPS.items()
    }
    expected = Run(list(calls.values()), {"error": ""}, VIEW)
    return Turn(
        {"number": 1, "durability": durability},
        expected,
        Run([calls[name] for name in (*calls, *names)], None, VIEW),
    )


@pytest.mark.parametrize("names", [["plan", "research"], ["research", "search", "read"]])
def test_a_takeover_may_repeat_only_one_step_of_each_graph(names):
    check_repeats(turn_that_repeats(names[:-1]), takeovers=1)
    check_repeats(turn_that_repeats(names), takeovers=2)
    with pytest.raises(Violation) as caught:
        check_repeats(turn_that_repeats(names), takeovers=1)
    assert caught.value.check == "once/repeated"


def test_a_later_save_excuses_no_repeat_without_a_takeover():
    turn = turn_that_repeats(["plan"], "exit")
    with pytest.raises(Violation) as caught:
        compare(turn.request, turn.expected, turn.actual)
    assert caught.value.check == "transparency/calls"


@pytest.mark.parametrize(
    "change", [{"messages": []}, {"laps": 1}, {"next": []}, {"values": {"budget": "plenty"}}]
)
def test_a_fatal_run_excuses_no_difference_in_the_values_or_the_next_nodes(change):
    oracle = Oracle({"graph": []}, plain=None)
    oracle.known.needs_message = oracle.known.has_extra_steps = True
    assert oracle.comparable(
        dataclasses.replace(VIEW, failed=["pay"], step=3)
    ) == oracle.comparable(VIEW)
    assert oracle.comparable(dataclasses.replace(VIEW, **change)) != oracle.comparable(VIEW)
