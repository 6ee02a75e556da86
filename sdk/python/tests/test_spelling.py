# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Names are spelled as the cluster spells them, whichever Unicode tables Python has."""

import datetime
import hashlib

import pytest

from hawserdb import Agent, testing
from hawserdb._base.spelling import normalize


def test_normalization_is_frozen() -> None:
    """The digest was computed with the tables of Unicode 15."""
    points = [chr(c) for c in range(0x30000) if not 0xD800 <= c < 0xE000]
    text = "".join(normalize(f"a\u0301{c}\u0323\n") for c in points)
    assert hashlib.sha256(text.encode()).hexdigest() == (
        "b01f2598101ddfcaf73d6dda7c8642e01a3c4d286438d06cb357b7683a9ae521"
    )


@pytest.mark.parametrize("segment", ["\U00016d63\U00016d67", "\U00016d69", "e\u0301\u0897\u0323"])
def test_a_queue_is_a_prefix_of_the_stored_name(
    hawser: testing.Server, agent: Agent, segment: str
) -> None:
    queue = f"{agent.name}/{segment}"
    saved = hawser.agent(queue + "/a").save({}, wake=(queue, datetime.timedelta(hours=1)))
    [stored] = hawser.agents(agent.name)
    assert stored.name == saved.labels["hawser.queue"] + "/a"
