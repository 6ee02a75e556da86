# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Subclass instances and mappings behave as they did, or raise a clear error."""

from __future__ import annotations

import collections
import copy
import dataclasses
import datetime
import decimal
import fractions
import json
import os
import pathlib
import pickle
import sys
import threading
import time
import types
import uuid
import zoneinfo
from collections.abc import Mapping

import pytest
from test_values import VALUES, stored

from hawserdb import Invalid
from hawserdb._codec.values import Values
from hawserdb.durable._journal.failure import pack_error, unpack_error


def pack(value):
    return stored(Values(keep_subclasses=True).pack("result", value, "it"))


def restore(value):
    return Values().unpack("result", pack(value))


def restore_without_class(value):
    kept = pack(value)
    kept["result_types"][-1][2] = "gone:Missing"
    Values().check_restorable("result", kept)
    return Values().unpack("result", kept)


BASE_VALUES = [
    (dict, [{"a": decimal.Decimal(1)}]),
    (dict, [{1: 2}]),
    (collections.OrderedDict, [{"b": 1, "a": 2}]),
    (collections.Counter, ["aab"]),
    (collections.defaultdict, [list, {"a": [1]}]),
    (list, [[1, (2,)]]),
    (tuple, [[1, 2]]),
    (set, [[1]]),
    (frozenset, [[1]]),
    (collections.deque, [[1], 3]),
    (str, ["a"]),
    (bytes, [b"a"]),
    (bytearray, [b"a"]),
    (int, [7]),
    (float, [1.5]),
    (float, ["inf"]),
    (complex, [1j]),
    (decimal.Decimal, ["1.10"]),
    (fractions.Fraction, [1, 3]),
    (uuid.UUID, ["0" * 32]),
    (datetime.datetime, [2026, 1, 2, 3, 4, 5, 6, zoneinfo.ZoneInfo("Europe/Berlin")]),
    (datetime.date, [2026, 1, 2]),
    (datetime.time, [1, 2]),
    (datetime.timedelta, [1, 2]),
    (type(pathlib.Path()), ["a/b"]),
    (pathlib.PureWindowsPath, ["c:/a"]),
]


@pytest.mark.parametrize(("base", "args"), BASE_VALUES)
def test_a_subclass_keeps_its_class_and_attributes(base, args):
    cls = type(f"My{uuid.uuid4().hex}", (base,), {"describe": lambda self: self.unit})
    value = cls(*args)
    vars(value)["unit"] = decimal.Decimal(2)
    back = restore([value])[0]
    assert (type(back), back, repr(back), back.describe()) == (cls, value, repr(value), 2)

    released = Values().pack("result", value, "it", exact=True)
    assert pack(value)["result"] == stored(released)["result"]
    assert pack(value)["result_types"][:-1] == released.get("result_types", [])

    stand_in = restore_without_class(value)
    for each in (
        stand_in,
        copy.deepcopy(stand_in),
        pickle.loads(pickle.dumps(stand_in)),
        restore(stand_in),
    ):
        assert (isinstance(each, base), each, each.unit) == (True, value, 2)
    with pytest.raises(
        Invalid, match="'describe' is not available: class gone:Missing cannot be restored"
    ):
        stand_in.describe()
    digest = Values(keep_subclasses=True).digest
    assert digest([value]) == digest([back]) == digest([stand_in]) != digest([cls(*args)])
    assert Values().digest([value]) == Values().digest([base(*args)])


@pytest.mark.parametrize("value", VALUES, ids=ascii)
def test_other_values_are_unaffected(value):
    back = restore(value)
    assert (type(back), repr(back)) == (type(value), repr(value))


class ApiObject(dict):
    """Like the objects of Stripe's client."""

    def __init__(self, **items):
        super().__init__(items)
        vars(self).update(
            api_key="hunter22",
            _options={"access_token": "hunter22"},
            _lock=threading.Lock(),
            next_page_token="2",
        )

    def __getattr__(self, name):
        return self[name]

    def __setattr__(self, name, value):
        self[name] = value

    def refresh(self):
        with self._lock:
            return self.id


def test_an_api_object_is_restored_without_its_client():
    charge = ApiObject(id="ch-1", card=ApiObject(last4="4242"))
    back = restore(charge)
    assert (back.id, back.card.last4, back.next_page_token) == ("ch-1", "4242", "2")
    assert json.dumps(back) == json.dumps(charge) == json.dumps(restore(back))
    assert "hunter22" not in json.dumps(pack(charge))
    with pytest.raises(Invalid, match=r"attribute '_lock' of .*ApiObject was not recorded"):
        back.refresh()


class Shared(dict):
    def __init__(self, **items):
        super().__init__(items)
        self.__dict__ = self


class Mirrored(dict):
    def __init__(self, **items):
        super().__init__(items)
        vars(self).update(items)


@pytest.mark.parametrize("cls", [Shared, Mirrored, collections.UserDict])
def test_items_that_are_also_attributes_are_recorded_once(cls):
    value = cls(leaf=["marker"])
    for _ in range(20):
        value = cls(inner=value)
    assert json.dumps(pack(value)).count("marker") == 1
    back = restore(value)
    assert (back, type(back["inner"])) == (value, cls)
    assert cls is collections.UserDict or back.inner is back["inner"]


class Node(list):
    __slots__ = ("label", "parent")


def test_references_to_a_parent_cost_little():
    root = Node(Node() for _ in range(200))
    for child in root:
        child.parent, child.label = root, "a"
    back = restore(root)
    assert (back, back[0].label) == (root, "a")
    with pytest.raises(Invalid, match="'parent'"):
        len(back[0].parent)


class MultiDict(dict):
    def __getitem__(self, key):
        return super().__getitem__(key)[0]

    def items(self):
        return [(key, self[key]) for key in self]


def test_a_dict_keeps_the_values_that_it_hides():
    assert dict.__getitem__(restore(MultiDict(a=[1, 2])), "a") == [1, 2]


@pytest.mark.parametrize(
    "value",
    [
        types.MappingProxyType({"a": [1]}),
        *([frozendict(a=[1], b=frozendict({2: 3}))] if sys.version_info >= (3, 15) else []),  # noqa: F821
        collections.ChainMap({"a": [1]}, {"a": 2, "b": 3}),
        time.gmtime(0),
        os.stat_result(range(10)),
    ],
    ids=lambda value: type(value).__name__,
)
def test_classes_of_the_standard_library_are_restored(value):
    back = restore(value)
    assert (type(back), repr(back)) == (type(value), repr(value))


class Locked(Mapping):
    """Ignores case, and cannot be read without its lock."""

    def __init__(self, items):
        self._items, self._lock = items, threading.Lock()

    def __getitem__(self, key):
        with self._lock:
            return self._items[key.lower()]

    def __iter__(self):
        return iter(self._items)

    def __len__(self):
        return len(self._items)


def test_a_mapping_that_cannot_be_rebuilt_still_reads_as_a_dict():
    back = restore(Locked({"etag": "7"}))
    assert (back, back["ETag"], back.get("ETAG"), "eTag" in back, back.get("other")) == (
        {"etag": "7"},
        "7",
        "7",
        True,
        None,
    )


@dataclasses.dataclass
class Total:
    amount: int = 0


@pytest.mark.parametrize(
    "factory", [collections.Counter, collections.deque, decimal.Decimal, bool, Total, None]
)
def test_a_defaultdict_keeps_a_class_as_its_factory(factory):
    back = restore(collections.defaultdict(factory, a=1))
    assert (type(back), back, back.default_factory) == (collections.defaultdict, {"a": 1}, factory)


@pytest.mark.parametrize("factory", [lambda: 0, time.time, threading.Thread])
def test_another_factory_is_refused_at_a_missing_key(factory):
    back = restore(restore(collections.defaultdict(factory, a=1)))
    assert (back, back.get("b")) == ({"a": 1}, None)
    with pytest.raises(
        KeyError, match="default factory of the defaultdict was not recorded"
    ) as caught:
        back["b"]
    assert isinstance(caught.value, Invalid)


@pytest.mark.parametrize("name", ["subprocess:Popen", "os:system"])
def test_the_store_cannot_name_code_to_call(name, tmp_path):
    construction = {"": {"args": [["touch", str(tmp_path / "ran")]]}}
    for base in ("defaultdict", "Mapping", "dict"):
        state = {"base": base, "factory": name, "construction": construction}
        back = Values().unpack(
            "result", {"result": {}, "result_types": [[[], "subclass", name, state]]}
        )
        with pytest.raises(KeyError):
            back["a"]
    assert not list(tmp_path.iterdir())


def test_attributes_of_errors_keep_their_behaviour_and_lose_their_secrets():
    error = ValueError()
    error.body = ApiObject(code="declined", password="hunter22")
    error.headers = Locked({"retry-after": "3", "authorization": "hunter22"})
    kept = stored(pack_error(error, keep_subclasses=True))
    back = unpack_error(kept)
    assert (back.body.code, back.headers["Retry-After"]) == ("declined", "3")
    assert "hunter22" not in json.dumps(kept)
    assert "subclass" not in json.dumps(pack_error(error))
