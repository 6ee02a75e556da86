# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Computes the digests that arguments had before their classes gained fields with defaults.

A digest does not reveal which fields it covers. So the search omits sets of fields that have their
default values, the likeliest sets first, until the digest matches or the budget is used up.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import hashlib
import itertools
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from .fields import Default, fields_of, has_factory

MAX_ATTEMPTS = 20_000
MAX_COST = 400_000_000  # total cost of all attempts, in bytes hashed
PART_COST = 100  # cost of rendering one part, in the same unit

Field = tuple[type, str]  # the class that declares the field, and the field's name


def digest_of(parts: Iterable[bytes]) -> str:
    """Return the digest of encoded arguments."""
    digest = hashlib.sha256()
    for part in parts:
        digest.update(b"%d:%s" % (len(part), part))
    return digest.hexdigest()[:16]


@dataclasses.dataclass
class Container:
    """A JSON array or object that contains a field with its default value.

    Other JSON is rendered once, as a string.
    """

    brackets: str
    # For each part: the number of its field or -1, its key with the colon, and its value.
    parts: list[tuple[int, str, Container | str]]
    is_set: bool = False


class Search:
    """One search over the arguments of one call.

    Args:
        to_json: Returns the JSON data of a value, or raises an error.
        compact: The JSON has the unsorted, compact form of runs of format 1.
        calls_factories: Default factories may be called, although they can have side effects.
            Otherwise a field with a factory counts as having its default if it is an empty
            collection.
    """

    def __init__(
        self, to_json: Callable[[Any], Any], *, compact: bool, calls_factories: bool = True
    ) -> None:
        self._to_json, self._compact, self._calls_factories = to_json, compact, calls_factories
        self._comma, self._colon = (",", ":") if compact else (", ", ": ")
        self._numbers: dict[Field, int] = {}
        self._explicit: set[Field] = set()  # fields that have a non-default value in some instance
        self._args: list[tuple[Container | bytes, bytes]] = []
        self._cost = 0  # cost of one attempt

    def add(self, value: Any, data: Any, encoded: bytes, suffix: bytes) -> None:
        """Add an argument.

        It consists of its JSON data if it has any, its encoded form, and the bytes that follow that
        form in the digest.
        """
        tree = self._tree(value, data)
        self._args.append((tree or encoded, suffix))
        self._cost += len(encoded) + len(suffix) + PART_COST

    def finds(self, digest: str) -> bool:
        """Report whether the arguments have the digest without some default-valued fields."""
        attempts = min(MAX_ATTEMPTS, max(MAX_COST // max(self._cost, 1), 8))
        return digest in itertools.islice(self.digests(), attempts)

    def digests(self) -> Iterator[str]:
        """Yield the arguments' digests without some default-valued fields, likeliest first."""
        for omitted in self._omissions():
            yield digest_of(
                (arg if isinstance(arg, bytes) else self._render(arg, omitted).encode()) + suffix
                for arg, suffix in self._args
            )

    def _omissions(self) -> Iterator[frozenset[int]]:
        """Yield the sets of fields to omit.

        New fields are usually few, or adjacent, or the last of their class.
        """
        by_class: dict[type, list[int]] = {}
        for field, number in self._numbers.items():
            if field not in self._explicit:
                by_class.setdefault(field[0], []).append(number)
        groups = list(by_class.values())
        every = [number for group in groups for number in group]
        tails = [[group[start:] for start in range(len(group), -1, -1)] for group in groups]
        candidates: Iterable[Iterable[int]] = itertools.chain(
            (group[-1:] for group in groups),
            [every],
            itertools.combinations(every, 1),
            (tail for group in tails for tail in group),
            itertools.combinations(every, 2),
            (
                group[start:end]
                for group in groups
                for start, end in itertools.combinations(range(len(group)), 2)
            ),
            (
                itertools.chain(*choice)
                for choice in itertools.islice(itertools.product(*tails), MAX_ATTEMPTS // 4)
            ),
            (
                chosen
                for size in range(3, len(every))
                for chosen in itertools.combinations(every, size)
            ),
        )
        seen: set[frozenset[int]] = {frozenset()}
        for omitted in map(frozenset, candidates):
            if omitted not in seen:
                seen.add(omitted)
                yield omitted

    def _tree(self, value: Any, data: Any) -> Container | None:
        """Return the tree for a value's JSON data, or None if no field in it has its default."""
        if not isinstance(data, (dict, list)):
            return None
        children, numbers = self._children(value, data)
        keys = (
            range(len(data)) if isinstance(data, list) else data if self._compact else sorted(data)
        )
        trees = {key: self._tree(children[key], data[key]) for key in keys if key in children}
        if not numbers and not any(trees.values()):
            return None
        self._cost += PART_COST * len(data)
        parts = [
            (
                numbers.get(key, -1),
                self._dumps(key) + self._colon if isinstance(data, dict) else "",
                trees.get(key) or self._dumps(data[key]),
            )
            for key in keys
        ]
        return Container(
            "{}" if isinstance(data, dict) else "[]", parts, isinstance(value, (set, frozenset))
        )

    def _children(self, value: Any, data: Any) -> tuple[dict[Any, Any], dict[Any, int]]:
        """Return a value's parts, and the numbers of its fields that have their defaults.

        Both are indexed by their keys in data.
        """
        if isinstance(value, Mapping):
            return dict(
                value.items() if isinstance(data, dict) else enumerate(map(list, value.items()))
            ), {}
        if isinstance(value, (set, frozenset)):
            return dict(
                enumerate(sorted(value, key=lambda item: self._dumps(self._to_json(item))))
            ), {}
        cls: Any = type(value)
        fields = fields_of(cls)
        if not fields:
            return dict(enumerate(value)) if isinstance(
                value, (list, tuple, collections.deque)
            ) else {}, {}
        has_root_key = isinstance(data, dict) and data.keys() == {"root"}
        if getattr(cls, "__pydantic_root_model__", False) and not has_root_key:
            return self._children(value.root, data)
        values = {name: getattr(value, name) for name in fields}
        children, numbers = dict(getattr(value, "__pydantic_extra__", None) or {}), {}
        for index, (name, default) in enumerate(fields.items()):
            key: Any = index
            if isinstance(data, dict):
                key = (
                    name
                    if name in data
                    else getattr(
                        getattr(cls, "model_fields", {}).get(name), "serialization_alias", None
                    )
                )
                if key not in data:
                    continue
            children[key] = values[name]
            field = (next(base for base in reversed(cls.__mro__) if name in fields_of(base)), name)
            if not self._calls_factories and has_factory(cls, name):
                is_default = (
                    isinstance(values[name], (list, dict, set, frozenset, tuple))
                    and not values[name]
                )
            else:
                is_default = (
                    default is not None
                    and field not in self._explicit
                    and self._is_default(values[name], default, values)
                )
            if is_default:
                numbers[key] = self._numbers.setdefault(field, len(self._numbers))
            else:
                self._explicit.add(field)
        return children, numbers

    def _is_default(self, value: Any, default: Default, others: dict[str, Any]) -> bool:
        """Report whether a value may be a field's default.

        A factory such as uuid4 may have returned any value.
        """
        with contextlib.suppress(Exception):
            expected = default(others)
            if expected is value:
                return True
            try:
                text = self._dumps(self._to_json(expected))
                return text == self._dumps(self._to_json(value)) or text != self._dumps(
                    self._to_json(default(others))
                )
            except ValueError:  # only its model can write the value, such as a URL
                return bool(expected == value)
        return False

    def _dumps(self, data: Any) -> str:
        return json.dumps(
            data,
            ensure_ascii=not self._compact,
            sort_keys=not self._compact,
            separators=(self._comma, self._colon),
        )

    def _render(self, tree: Container, omitted: frozenset[int]) -> str:
        parts = [
            key + (part if isinstance(part, str) else self._render(part, omitted))
            for number, key, part in tree.parts
            if number not in omitted
        ]
        return (
            tree.brackets[0]
            + self._comma.join(sorted(parts) if tree.is_set else parts)
            + tree.brackets[1]
        )
