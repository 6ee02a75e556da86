# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import gc
import os
import subprocess
import sys

import pytest

from hawserdb import testing
from hawserdb._adapters import cache as _cache

FORK = """
import os, sys
from hawserdb.langgraph import HawserStore

store = HawserStore(prefix="forked")
store.put(("n",), "a", {"n": 1})
items = store._namespace_cache["forked/n"]
with items._lock, store._namespace_cache._lock:  # as if another thread wrote at the moment of the fork
    child = os.fork()
    if child == 0:
        store.put(("n",), "b", {"n": 2})
        os._exit(0)
assert os.waitpid(child, 0)[1] == 0
assert [item.key for item in store.search(("n",))] == ["b", "a"]
"""  # noqa: E501


class Thing:
    def __init__(self, name: str) -> None:
        self.name, self.size = name, len(name)


def test_remembers_what_was_used_last(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_cache, "MAX_ENTRIES", 3)
    monkeypatch.setattr(_cache, "MAX_BYTES", 10)
    things = _cache.LRUCache(Thing)
    used = things["a"]
    for name in ("b", "c", "d"):
        _ = things[name]
    assert things["a"] is used  # an agent never has two cache entries
    del used
    _ = things["a long name"]
    gc.collect()
    assert list(things._used) == ["a long name"]


def test_a_fork_waits_for_no_thread_of_its_parent(hawser: testing.Server) -> None:
    environment = {**os.environ, "HAWSER_URL": hawser.url}
    subprocess.run([sys.executable, "-c", FORK], env=environment, check=True, timeout=120)
