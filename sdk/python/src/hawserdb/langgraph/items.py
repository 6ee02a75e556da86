# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts the store's values to JSON, and evaluates filters on items and namespaces."""

from __future__ import annotations

import contextlib
import json
import math
import operator
from collections.abc import Callable, Mapping
from typing import Any

from langgraph.store.base import MatchCondition

from .._codec.state import encode


def plain(value: Any) -> Any:
    """Return an independent copy of a value after a round trip through JSON."""
    return json.loads(encode({"value": sanitize(value)}, "item")[0])["value"]


def plain_filter(wanted: Any) -> Any:
    """Return a filter whose values have the form in which items are stored.

    Numbers, including infinity, are unchanged.
    """
    if isinstance(wanted, Mapping):
        return {_key(key): plain_filter(item) for key, item in wanted.items()}
    if isinstance(wanted, (list, tuple)):
        return [plain_filter(item) for item in wanted]
    return wanted if isinstance(wanted, (int, float)) else plain(wanted)


def sanitize(value: Any) -> Any:
    """Make a value valid JSON: NaN and infinity become None, and a lone surrogate U+FFFD."""
    if isinstance(value, str):
        return (
            value
            if value.isascii()
            else value.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
        )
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
    part = (
        namespace[: len(path)]
        if condition.match_type == "prefix"
        else namespace[max(len(namespace) - len(path), 0) :]
    )
    return len(part) == len(path) and all(
        wanted in ("*", actual) for wanted, actual in zip(path, part, strict=True)
    )


def _ordered(compare: Callable[[Any, Any], bool]) -> Callable[[Any, Any], bool]:
    """Return a comparison that reads text as a number if it can, as LangGraph's stores do.

    Other text, such as dates, is sorted.
    """

    def ordered(value: Any, other: Any) -> bool:
        if isinstance(value, str) or isinstance(other, str):
            with contextlib.suppress(TypeError, ValueError, OverflowError):
                return compare(float(value), float(other))
        try:
            return compare(value, other)
        except TypeError:  # for example, a missing field and a number have no order
            return False

    return ordered


_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    "$eq": operator.eq,
    "$ne": operator.ne,
    "$gt": _ordered(operator.gt),
    "$gte": _ordered(operator.ge),
    "$lt": _ordered(operator.lt),
    "$lte": _ordered(operator.le),
}


def matches(value: Any, wanted: Any) -> bool:
    """Report whether a value matches a filter, by equality, named fields, or operators.

    The filter must be a result of :func:`plain_filter`.
    """
    if isinstance(wanted, list):
        return (
            isinstance(value, list)
            and len(value) == len(wanted)
            and all(map(matches, value, wanted, strict=True))
        )
    if not isinstance(wanted, Mapping):
        return bool(value == wanted)
    if not any(key.startswith("$") for key in wanted):
        return isinstance(value, Mapping) and all(
            matches(value.get(key), other) for key, other in wanted.items()
        )
    unknown = wanted.keys() - _OPERATORS.keys()
    if unknown:
        raise ValueError(
            f"unknown filter operator {min(unknown)}; expected one of {', '.join(_OPERATORS)}"
        )
    return all(_OPERATORS[key](value, other) for key, other in wanted.items())
