# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The adapter uses private parts of Pydantic AI, and wraps some for the whole process."""

from __future__ import annotations

import asyncio
import importlib
import pathlib
import sys
import time
import types
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from pydantic_ai import RunContext
from pydantic_ai.capabilities import CombinedCapability

import hawserdb.pydantic_ai
from hawserdb.pydantic_ai import HawserDurability, changes, compat, durability, request

[PIN] = [
    line
    for line in pathlib.Path(__file__).with_name("requirements.txt").read_text().split()
    if "pydantic-ai-slim" in line
]


@pytest.mark.parametrize(
    "part",
    [
        "RunContext._queue_pending",
        "models.Model._run_scope",
        "models.ModelRequestContext._usage_responses",
    ],
)
def test_a_release_without_a_method_is_refused_at_import(
    monkeypatch: pytest.MonkeyPatch, part: str
) -> None:
    monkeypatch.delattr(f"pydantic_ai.{part}")
    with pytest.raises(
        ImportError,
        match=f"does not work with Pydantic AI .*{part.rpartition('.')[2]}.*pip install {PIN}$",
    ):
        importlib.reload(hawserdb.pydantic_ai)


def test_a_release_without_a_module_is_refused_at_import(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, durability.__name__)
    monkeypatch.setitem(sys.modules, "pydantic_ai.durable_exec", None)
    with pytest.raises(ImportError, match=f"durable_exec.*pip install {PIN}$"):
        importlib.reload(hawserdb.pydantic_ai)


def test_other_agents_keep_the_keywords_of_a_later_release(monkeypatch: pytest.MonkeyPatch) -> None:
    got: list[int] = []

    async def later(*_: Any, new: int) -> None:
        got.append(new)

    context, combined = (type("Later", (kind,), {}) for kind in (RunContext, CombinedCapability))
    monkeypatch.setattr(context, "_publish_event", later)
    monkeypatch.setattr(combined, compat._FIRST_HOOK, later)
    monkeypatch.setattr(compat, "RunContext", context)
    monkeypatch.setattr(compat, "CombinedCapability", combined)
    compat.watch_contexts.__wrapped__(changes.note)
    compat.surround_hooks.__wrapped__(request.request_of)
    ctx = types.SimpleNamespace(root_capability=None, run_id="other")
    asyncio.run(vars(context)["_publish_event"](ctx, None, new=1))
    asyncio.run(vars(combined)[compat._FIRST_HOOK](object(), ctx, None, new=2))
    assert got == [1, 2]


def test_threads_wrap_the_methods_one_after_the_other(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[str] = []

    def slowly(_: object) -> None:
        seen.append("begin")
        time.sleep(0.1)
        seen.append("end")

    monkeypatch.setattr(compat, "watch_contexts", slowly)
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda _: HawserDurability(), range(2)))
    assert seen == ["begin", "end"] * 2
