# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import aged

from hawserdb import Agent
from hawserdb._base.version import filter_of

LABELS = [
    {"a=b": "c"},
    {"a": "b=c"},
    {"a%3Db": "c"},
    {"a": "b%3Dc"},
    {"a": "100%"},
    {"dXNlcg==": "seen", "step": "1"},
    {"dXNlcg==": "seen", "step": "2"},
    {"a=+": "100%"},
    {"a= ": "100%"},
    {" ä=日本, ": " 😀&;#, b=c "},
]


def test_a_filter_finds_a_label_with_any_characters(agent: Agent) -> None:
    for number, labels in enumerate(LABELS):
        agent.save(number, labels=labels)
    agent.save("newest")
    for number, labels in enumerate(LABELS):
        assert [version.labels for version in agent.versions(label=labels)] == [labels]
        assert agent.load(label=labels) == number
    assert agent.head == aged.version(len(LABELS) + 1)


def test_only_a_key_with_an_equals_sign_needs_a_node_of_this_release() -> None:
    assert filter_of({"a%": "b=c", "a=b": "%"}) == {
        "label": ["a%=b=c"],
        "encoded_label": ["a%3Db=%25"],
    }
