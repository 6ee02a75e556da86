# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A patch that is applied to a new copy of a context gives the context that a tool has left."""

from __future__ import annotations

import collections
import dataclasses
import datetime
import enum
import functools
import gc
import http.client
import io
import json
import logging
import random
import threading
import types
from decimal import Decimal

import pytest

from hawserdb import Invalid
from hawserdb._codec import patch as _patch
from hawserdb._codec.snapshot import Reader, Snapshot
from hawserdb._codec.values import Values

SECRET = "a password that no tool changes"
Point = collections.namedtuple("Point", "x tags")


class Size(enum.Enum):
    SMALL = 1
    LARGE = 2


@dataclasses.dataclass(frozen=True)
class Settings:
    password: str = SECRET
    limit: int = 1


class Item:
    def __init__(self, name):
        self.name, self._tags = name, []


class Slotted:
    __slots__ = ("__hidden", "count", "unset")

    def __init__(self):
        self.count = self.__hidden = 0

    def hide(self, value):
        self.__hidden = value


class Labels(dict):
    def __setitem__(self, key, value):
        super().__setitem__(key, f"<{value}>")


class Connection:
    def __init__(self):
        self.socket, self.requests = http.client.HTTPConnection("localhost"), []

    def close(self):
        self.socket.close()


class Service:
    def __init__(self):
        self._pool, self._client = [], None

    @functools.cached_property
    def lock(self):
        return threading.Lock()


class Wallet:
    def __init__(self):
        self._lock, self._balance = threading.Lock(), 100

    def close(self):
        pass


def context():
    root = types.SimpleNamespace(
        total=100,
        settings=Settings(),
        items=[Item("rope"), Item("knot"), SECRET, Item("sail")],
        prices={"rope": 1, (1, 2): [], Size.SMALL: {}, "password": SECRET},
        seen={1, "a", (2, 3)},
        recent=collections.deque([SECRET, 2], maxlen=3),
        ordered=collections.OrderedDict(a=1, b=SECRET),
        groups=collections.defaultdict(list),
        point=Point(1, []),
        slotted=Slotted(),
        labels=Labels(),
        notes=SECRET * 10,
        wallet=Wallet(),
        lock=threading.Lock(),
        log=logging.getLogger("test_patch"),
        connection=Connection(),
        service=Service(),
        buffer=io.StringIO(),
    )
    root.itself = root
    return root


def describe(value, seen):
    """Return the contents, classes and aliases of a graph. It does not use the code under test."""
    if not isinstance(
        value,
        (
            dict,
            list,
            tuple,
            collections.deque,
            types.SimpleNamespace,
            Item,
            Slotted,
            Settings,
            Wallet,
        ),
    ):
        is_resource = isinstance(value, (type(threading.Lock()), Connection, Service, io.StringIO))
        return type(value), None if is_resource else value
    if not isinstance(value, tuple):
        if id(value) in seen:
            return seen[id(value)][0]
        seen[id(value)] = len(seen), value
    slots = {
        name: getattr(value, name, "unset")
        for name in ("_Slotted__hidden", "count", "unset")
        if isinstance(value, Slotted)
    }
    attributes = {
        name: describe(part, seen)
        for name, part in (getattr(value, "__dict__", None) or slots).items()
    }
    items = (
        value.items() if isinstance(value, dict) else value if hasattr(value, "__iter__") else ()
    )
    options = getattr(value, "maxlen", None), getattr(value, "default_factory", None)
    return type(value), attributes, [describe(item, seen) for item in items], options


def record(root, change):
    before = Snapshot(root, Reader(()))
    change(root)
    return json.dumps(_patch.diff(before, Snapshot(root, Reader(())), Values(keep_subclasses=True)))


def replay(root, patch):
    _patch.apply(root, json.loads(patch), Reader(()), Values())


def run(code):
    return lambda root: exec(code, globals(), {"c": root})


@pytest.mark.parametrize(
    "code",
    [
        "c.total -= 40",
        "c.total = True",
        (
            "c.total = [Decimal('1.50'), datetime.date(2026, 1, 2), Size.LARGE, b'x', "
            "'half \\ud83d', (1, [2])]"
        ),
        "del c.total; del c.prices['rope']; del c.slotted.count",
        "c.prices[1, 2].append(1); c.prices[Size.SMALL][5] = None",
        "c.items[1].name = 'bowline'; c.items[1]._tags.append('new'); c.items.reverse()",
        "c.items.insert(0, Item('mast')); c.items[0].owner = c.items[0]; c.chosen = c.items[0]",
        "c.chosen = c.items.pop(0); c.chosen.name = 'sold'",
        "c.items = [*c.items, 1]; c.prices = {**c.prices, 'knot': 2}",
        "c.items.clear()",
        "c.settings = dataclasses.replace(c.settings, limit=2)",
        "c.seen.remove((2, 3)); c.seen.add(Size.LARGE); c.frozen = frozenset([1])",
        "c.recent.append(3); c.other = collections.deque([1], maxlen=2)",
        "c.ordered.move_to_end('a'); c.counts = collections.Counter('aab')",
        "c.groups['a'].append(1); c.more = collections.defaultdict(set, a={1})",
        "c.point.tags.append(1); c.moved = Point(2, c.point.tags); c.pair = (c.items, 1)",
        "c.slotted.count += 1; c.slotted.hide(2); c.slotted.unset = Slotted()",
        "c.labels['a'] = 1; c.copy = Labels(c.labels)",
        "c.notes += 'more'",
        "c.wallet._balance -= 40",
        "c.held = [c.lock, c.connection]",
    ],
)
def test_a_change_is_replayed_without_the_unchanged_parts(code):
    changed, replayed, reverted = context(), context(), context()
    patch = record(changed, run(code))
    assert SECRET not in patch
    replay(replayed, patch)
    assert describe(replayed, {}) == describe(changed, {}) != describe(context(), {})

    before = Snapshot(reverted, Reader(()))
    run(code)(reverted)
    before.revert()
    assert describe(reverted, {}) == describe(context(), {})


def test_objects_keep_their_identity():
    root = context()
    items, rope, knot = root.items, root.items[0], root.items[1]
    replay(root, record(context(), run("c.items.pop(0).name = 'sold'; c.items[0]._tags.append(1)")))
    assert root.items is items
    assert items[0] is knot
    assert (rope.name, knot._tags) == ("sold", [1])


@pytest.mark.parametrize(
    "code",
    [
        "c.total = int('100'); c.notes = (c.notes + ' ')[:-1]",
        "c.lock.acquire(); c.log.isEnabledFor(random.randrange(10**9))",
        (
            "c.connection.requests.append(object()); c.connection.socket.timeout = 1; "
            "c.connection.socket = Connection().socket"
        ),
        "c.service._pool.append(Connection()); c.service._client = Connection(); c.service.lock",
    ],
)
def test_the_work_of_clients_is_no_change(code):
    assert record(context(), run(code)) == "[]"


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("c.lock = threading.Lock()", r"\.lock \(a value of type lock\)"),
        ("c.connection = Connection()", r"\.connection\.socket \(a value of type HTTPConnection\)"),
        ("c.prices['rope'] = [lambda: 1]", r"\.prices\['rope'\]\[0\] \(a value of type function\)"),
        ("c.items[0].row = iter([])", r"\.items\[0\]\.row "),
        ("c.purse = Wallet()", r"\.purse\._lock "),
        ("c.buffer.write('x')", r"\.buffer \(a change inside a value of type StringIO\)"),
        ("c.deep = functools.reduce(lambda inner, _: [inner], range(5000), [])", "too many levels"),
    ],
)
def test_an_unrecordable_change_is_named(code, message):
    gc.collect()  # the finalizers of earlier tests could not run at the recursion limit
    with pytest.raises(_patch.Unrecordable, match=message):
        record(context(), run(code))


def test_a_patch_for_another_structure_changes_nothing():
    root = context()
    root.items = []
    with pytest.raises(Invalid, match=r"\.items\[1\] has a different structure"):
        replay(root, record(context(), run("c.total = 1; c.items[1].name = 'bowline'")))
    assert root.total == 100


def test_a_new_field_gets_its_default():
    patch = record({}, lambda root: root.update(settings=Settings("x", 5))).replace(
        ', ["limit", 5]', ""
    )
    replay(root := {}, patch)
    assert vars(root["settings"]) == {"password": "x", "limit": 1}


def test_the_size_of_a_patch_does_not_depend_on_the_context():
    root = {"rows": [{"id": number} for number in range(5000)], "index": dict.fromkeys(range(5000))}
    code = (
        "c['rows'].pop(0); c['rows'].append(Decimal(1)); c['rows'][2500]['id'] = datetime.date.min"
    )
    code += "; c['index'] = {**c['index'], 1: 1}"
    assert len(record(root, run(code))) < 600
    assert (root["rows"][-1], root["rows"][2500]["id"]) == (Decimal(1), datetime.date.min)


@pytest.mark.parametrize("seed", range(20))
def test_random_changes(seed):
    def change(root, rng):
        for _ in range(5):
            containers = [root]
            for container in containers:
                children = container.values() if isinstance(container, dict) else container
                containers += [
                    one
                    for one in children
                    if isinstance(one, (dict, list)) and all(one is not c for c in containers)
                ]
            target, value = (
                rng.choice(containers),
                rng.choice([rng.randrange(3), [], {}, [1, 1], rng.choice(containers)]),
            )
            if target and rng.random() < 0.3:
                target.pop(
                    rng.choice(list(target))
                    if isinstance(target, dict)
                    else rng.randrange(len(target))
                )
            elif isinstance(target, dict):
                target[rng.choice("abcd")] = value
            else:
                target.insert(rng.randrange(len(target) + 1), value)

    changed, replayed, rng = {}, {}, random.Random(seed)
    for _ in range(10):
        replay(replayed, record(changed, lambda root: change(root, rng)))
        assert describe(replayed, {}) == describe(changed, {})
