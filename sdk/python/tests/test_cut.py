# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles after a rollback to a cut."""

import json


def test_a_load_finds_the_returned_messages(hawser, agent):
    agent.save(0)
    numbers = [agent.send("first"), agent.send("second")]
    hawser.call("PUT", "cuts/" + agent.name, body=json.dumps({"agents": [agent.name]}).encode())
    agent.save(1, consume=[agent.receive()])
    hawser.call("POST", "rollback-to/" + agent.name)
    for number in numbers:
        assert agent.load() == 0
        assert agent.receive(timeout=0).number == number
