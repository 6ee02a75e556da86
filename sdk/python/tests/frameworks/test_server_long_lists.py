# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A search with ``$contains`` finds records with long lists, and skips those of other users."""

from __future__ import annotations

import random

from test_server_access import add_thread, search  # noqa: F401
from test_server_records import MANY, run  # noqa: F401

from hawserdb.langgraph.server._access.auth import AuthFilter
from hawserdb.langgraph.server._storage import index

GUESTS = [f"guest{number}" for number in range(20)]


def test_a_search_does_not_load_the_long_lists_of_others(run, search):  # noqa: F811
    async def fill(records):
        await records.learn(AuthFilter.of({"users": {"$contains": "ann"}}))
        for name in ("ann0", "ann1", "ann2", "ben"):
            metadata = {**MANY, "summary:0": "", "users": [*GUESTS, name], "teams": ["red"]}
            await add_thread(records, name, metadata)

    run(fill)
    assert search({"users": {"$contains": "ben"}}) == (["ben"], 1)
    # No summary includes a key that was unknown at the save.
    both = {"users": {"$contains": "ben"}, "teams": {"$contains": "red"}}
    assert search(both)[0] == ["ben"]
    assert search(both) == (["ben"], 1)


def test_no_summary_hides_an_allowed_record():
    rng = random.Random(1)
    for _ in range(200):
        keys = [f"key{number}" for number in range(index.MAX_KEYS + 2)]
        metadata = {key: rng.choice(["a", 1, [], [*range(rng.randrange(1, 40))]]) for key in keys}
        required = {key: metadata[key] for key in rng.sample(keys, rng.randint(1, 3))}
        for key, value in required.items():
            if isinstance(value, list) and value:
                required[key] = [rng.choice(value)]
        known_at_save = keys[: rng.randint(0, index.MAX_KEYS)]
        known_at_search = keys[: rng.randint(0, index.MAX_KEYS)]
        tags = index.metadata_tags(metadata, known_at_save)
        queries = index.queries_for(required, {}, known_at_search)
        assert any(set(query) <= set(tags) for query in queries)
        assert index.summary_check(required, known_at_search)(tags)
