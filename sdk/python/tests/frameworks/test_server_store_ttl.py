# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Each key of ``store.ttl`` reaches the store, gets a note, or prevents the start."""

from __future__ import annotations

import math

import pytest
from test_server_start import read


def test_valid_keys_reach_the_store_and_others_get_a_note(tmp_path):
    ttl = {
        "default_ttl": 999_999_999,
        "sweep_interval_minutes": 0.5,
        "refresh_on_read": False,
        "omit_expired": False,
    }
    config, findings = read(tmp_path, store={"ttl": {**ttl, "sweep_limit": 10}})
    assert (config.store, findings.obstacles) == ({"ttl": ttl}, [])
    assert [note.split()[0] for note in findings.notes] == ["store.ttl.sweep_limit"]


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("defualt_ttl", 60),
        ("default_ttl", "60"),
        ("default_ttl", -1),
        ("default_ttl", math.nan),
        ("refresh_on_read", "false"),
        ("sweep_interval_minutes", "5"),
        ("sweep_interval_minutes", -5),
    ],
)
def test_a_wrong_key_is_an_obstacle(tmp_path, key, value):
    _, findings = read(tmp_path, store={"ttl": {key: value}})
    assert [obstacle.split()[0] for obstacle in findings.obstacles] == [f"store.ttl.{key}"]
