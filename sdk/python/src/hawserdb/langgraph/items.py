# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The values of the memory as JSON, and the filters that choose items and namespaces."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Mapping
from typing import Any

from langgraph.store.base import MatchCondition

from .._state import encode


def plain(value: Any) -> Any:
    """Return a value as it comes back from JSON. It shares nothing with the one that was given."""
    return json.loads(encode({"value": sanitize(value)}, "item")[0])["value"]


def sanitize(value: Any) -> Any:
    """Return a value that JSON can hold: NaN becomes None, and half of a character U+FFFD."""
    if isinstance(value, str):
        return value if value.isascii() else value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    if isinstance(value, Mapping):
        return {_key(key): sanitize(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [sanitize(item) for item in value]
    return None if isinstance(value, float) and not math.isfinite(value) else value


def _key(key: Any) -> Any:
    """Return a key as text if it is a number, a truth value or None, as the json module does."""
    return json.dumps(key) if key is None or isinstance(key, (int, float)) else sanitize(key)


def fits(condition: MatchCondition, namespace: tuple[str, ...]) -> bool:
    """Report whether a namespace begins or ends as it should. ``*`` stands for any part."""
    path = sanitize(condition.path)
    part = namespace[: len(path)] if condition.match_type == "prefix" else namespace[max(len(namespace) - len(path), 0) :]
    return len(part) == len(path) and all(wanted in ("*", actual) for wanted, actual in zip(path, part, strict=True))


_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    "$eq": lambda value, other: value == other,
    "$ne": lambda value, other: value != other,
    "$gt": lambda value, other: value > other,
    "$gte": lambda value, other: value >= other,
    "$lt": lambda value, other: value < other,
    "$lte": lambda value, other: value <= other,
}


def matches(value: Any, wanted: Any) -> bool:
    """Report whether a value is as a filter wants it: equal, in the parts that it names, or compared by operators."""
    if not isinstance(wanted, Mapping):
        return bool(value == wanted)
    if not any(key.startswith("$") for key in wanted):
        return isinstance(value, Mapping) and all(matches(value.get(key), other) for key, other in wanted.items())
    unknown = wanted.keys() - _OPERATORS.keys()
    if unknown:
        raise ValueError(f"the filter has an unknown operator {min(unknown)}; there are {', '.join(_OPERATORS)}")
    try:
        return all(_OPERATORS[key](value, other) for key, other in wanted.items())
    except TypeError:  # text and numbers have no order
        return False
