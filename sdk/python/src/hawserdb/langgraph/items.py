# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts the store's values to JSON, and evaluates filters on items and namespaces."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Mapping
from typing import Any

from langgraph.store.base import MatchCondition

from .._state import encode


def plain(value: Any) -> Any:
    """Return an independent copy of a value after a round trip through JSON."""
    return json.loads(encode({"value": sanitize(value)}, "item")[0])["value"]


def sanitize(value: Any) -> Any:
    """Make a value valid for JSON: NaN and infinity become None, and a lone surrogate becomes U+FFFD."""
    if isinstance(value, str):
        return value if value.isascii() else value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    if isinstance(value, Mapping):
        return {_key(key): sanitize(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [sanitize(item) for item in value]
    return None if isinstance(value, float) and not math.isfinite(value) else value


def _key(key: Any) -> Any:
    """Convert a key that is a number, a boolean or None to a string, as the json module does."""
    return json.dumps(key) if key is None or isinstance(key, (int, float)) else sanitize(key)


def fits(condition: MatchCondition, namespace: tuple[str, ...]) -> bool:
    """Report whether a namespace matches a prefix or suffix condition. ``*`` matches any part."""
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
    """Report whether a value matches a filter: by equality, by the named fields, or by comparison operators."""
    if not isinstance(wanted, Mapping):
        return bool(value == wanted)
    if not any(key.startswith("$") for key in wanted):
        return isinstance(value, Mapping) and all(matches(value.get(key), other) for key, other in wanted.items())
    unknown = wanted.keys() - _OPERATORS.keys()
    if unknown:
        raise ValueError(f"unknown filter operator {min(unknown)}; expected one of {', '.join(_OPERATORS)}")
    try:
        return all(_OPERATORS[key](value, other) for key, other in wanted.items())
    except TypeError:  # strings and numbers are not comparable
        return False
