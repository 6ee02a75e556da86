# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The sync and async clients have the same public names and parameters."""

import inspect
from collections.abc import MutableMapping

import pytest
import released

import hawserdb
from hawserdb._client import aio

NAMES = [
    "Agent",
    "Hawser",
    "Owned",
    "ServeTurn",
    "Service",
    "StreamReader",
    "Transaction",
    "Turn",
    "Watch",
]
# t[name] cannot be awaited: both classes have load and save.
ONLY_SYNC = {"Transaction": set(dir(MutableMapping))}


def public(kind):
    names = {
        *dir(kind),
        *(
            name
            for base in kind.__mro__
            if base.__module__.startswith("hawserdb")
            for name in released.assigned(base)
        ),
    }
    return {name for name in names if not name.startswith("_")}


def parameters(function):
    return [
        (p.name, p.kind, p.default)
        for p in inspect.signature(function).parameters.values()
        if p.name != "self"
    ]


def test_every_async_class_is_exported_and_compared():
    classes = {
        name
        for name in (*vars(aio), *hawserdb.__all__)
        if name.startswith("Async") and name != "AsyncIterator"
    }
    assert classes == {"Async" + name for name in NAMES}
    assert classes <= set(hawserdb.__all__)


@pytest.mark.parametrize("name", NAMES)
def test_names_and_parameters_are_equal(name):
    blocking, awaited = getattr(hawserdb, name), getattr(hawserdb, "Async" + name)
    assert public(awaited) - {"sync"} == public(blocking) - ONLY_SYNC.get(name, set())
    methods = [
        member for member in public(awaited) if inspect.isfunction(getattr(awaited, member, None))
    ]
    assert methods
    for method in [*methods, *["__init__"] * (name == "Hawser")]:
        assert parameters(getattr(awaited, method)) == parameters(getattr(blocking, method)), method
    for sync_name, async_name in (("__enter__", "__aenter__"), ("__next__", "__anext__")):
        assert hasattr(blocking, sync_name) == hasattr(awaited, async_name)
