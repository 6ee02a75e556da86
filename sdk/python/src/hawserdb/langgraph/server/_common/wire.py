# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks the fields of requests, and encodes responses."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import pathlib
import re
import uuid
from collections import deque
from collections.abc import Collection, Mapping, Sequence
from typing import Any

import orjson
from langchain_core.messages import (
    AIMessage,
    AIMessageChunk,
    HumanMessage,
    SystemMessage,
    ToolMessage,
)
from langgraph.types import Interrupt, Send
from pydantic import BaseModel, SecretBytes, SecretStr, TypeAdapter
from starlette.exceptions import HTTPException

from .log import log

Json = dict[str, Any]
"""A JSON object whose keys a client, a project or LangGraph chooses. See ``_schema`` for ours."""
Fields = Mapping[str, Any]
"""The rule for each field of a request.

A rule is a type, a range, a set of strings, ``[rule]`` for a list, or a tuple of alternatives.
"""

MAX_SCAN = 10_000  # records that one search reads
PAGE: Fields = {"limit": range(1, 1001), "offset": range(MAX_SCAN)}
SORTED: Fields = {**PAGE, "sort_order": {"asc", "desc"}, "select": [str]}
OPTIONS = orjson.OPT_NON_STR_KEYS | orjson.OPT_SERIALIZE_NUMPY | orjson.OPT_PASSTHROUGH_DATACLASS
IF_EXISTS = {"raise", "do_nothing"}
# The classes of messages that have no custom serializers.
MESSAGES = {AIMessage, AIMessageChunk, HumanMessage, SystemMessage, ToolMessage}
LONG_NUMBER = re.compile(rb"\d{19}")
VALUES = "values."  # the prefix that selects one key of a state
MAX_TYPES = 1000  # classes whose JSON form is cached
TYPES = {
    str: "a string",
    dict: "an object",
    list: "a list",
    bool: "true or false",
    int: "an integer",
    float: "a number",
}


def unsupported(name: str) -> HTTPException:
    """Return the error for an option that the server does not implement."""
    return HTTPException(422, f"{name} is not supported by Hawser's server")


def checked(
    given: object, fields: Fields, *, required: Collection[str] = (), within: str = ""
) -> Json:
    """Return the fields of an object that are not null.

    Raise 422 for an unknown, missing or malformed field.
    """
    if not isinstance(given, dict):
        raise HTTPException(422, f"{within or 'the body'} must be a JSON object")
    prefix = within and within + "."
    found = {name: value for name, value in given.items() if value is not None}
    for name, value in found.items():
        if name not in fields:
            raise unsupported(prefix + name)
        if not _fits(value, fields[name]):
            raise HTTPException(422, f"{prefix}{name} must be {_describe(fields[name])}")
    for name in required:
        if name not in found:
            raise HTTPException(422, f"{prefix}{name} is required")
    return found


def _fits(value: object, rule: Any) -> bool:
    if isinstance(rule, tuple):
        return any(_fits(value, each) for each in rule)
    if isinstance(rule, list):
        return isinstance(value, list) and all(_fits(item, rule[0]) for item in value)
    if isinstance(rule, (set, range)):
        return type(value) is (str if isinstance(rule, set) else int) and value in rule
    return rule is object or type(value) is rule


def _describe(rule: Any) -> str:
    if isinstance(rule, tuple):
        return ", or ".join(map(_describe, rule))
    if isinstance(rule, list):
        return f"a list in which each item is {_describe(rule[0])}"
    if isinstance(rule, range):
        return f"an integer from {rule[0]} to {rule[-1]}"
    return "one of " + ", ".join(sorted(rule)) if isinstance(rule, set) else TYPES[rule]


def from_query(texts: Sequence[str], rule: Any) -> object:
    """Decode a query parameter.

    Python's client repeats the parameter for a list, and JavaScript's client sends JSON.
    """
    if not any(texts):
        return None
    try:
        value = orjson.loads(texts[-1]) if rule is not str else texts[-1]
    except ValueError:
        value = texts[-1]
    if isinstance(rule, list) and not isinstance(value, list):
        return [part for text in texts for part in text.split(",")]
    if rule is bool and value in (0, 1):
        return bool(value)
    return value


def id_of(text: str, name: str) -> str:
    """Return a UUID in its canonical form, which is safe within the name of an agent."""
    try:
        return str(uuid.UUID(text))
    except ValueError:
        raise HTTPException(422, f"{name} must be a UUID") from None


def new_id() -> str:
    """Return a random id."""
    return str(uuid.uuid4())


def timestamp_of(seconds: float) -> str:
    """Convert seconds since 1970 to a timestamp that sorts as text."""
    moment = datetime.datetime.fromtimestamp(seconds, datetime.UTC)
    return moment.isoformat(timespec="microseconds")


def seconds_of(text: str) -> float:
    """Convert a timestamp to seconds since 1970."""
    return datetime.datetime.fromisoformat(text).timestamp()


def listed(value: Any) -> list[Any]:
    """Return a list unchanged, and any other value as a list with one item."""
    return value if isinstance(value, list) else [value]


def is_equal(a: Any, b: Any) -> bool:
    """Compare two JSON values. Unlike in Python, true differs from 1."""
    if isinstance(a, dict) and isinstance(b, dict):
        return a.keys() == b.keys() and all(is_equal(a[key], b[key]) for key in a)
    if isinstance(a, list) and isinstance(b, list):
        return len(a) == len(b) and all(map(is_equal, a, b, strict=True))
    return isinstance(a, bool) == isinstance(b, bool) and bool(a == b)


def selection(options: Json, names: Sequence[str]) -> Sequence[str]:
    """Return the fields that the option ``select`` names, by default all."""
    for name in options.get("select", ()):
        if name not in names:
            raise unsupported(f"select {name!r}")
    return options.get("select") or names


def selected(state: Json, options: Json) -> Json:
    """Return the fields of a state that the option ``select`` names.

    "values.KEY" selects one key of the values.
    """
    names = options.get("select", ())
    keys = [name.removeprefix(VALUES) for name in names if name.startswith(VALUES)]
    whole = [name for name in names if not name.startswith(VALUES)]
    found = pick(state, selection({"select": whole}, list(state))) if whole or not keys else {}
    if keys and "values" not in found:
        values = state["values"]
        found["values"] = pick(values, keys) if isinstance(values, dict) else values
    return found


def pick(record: Mapping[str, Any], names: Collection[str]) -> Json:
    """Return the named fields of a record, as far as they exist."""
    return {name: record[name] for name in names if name in record}


def decode(text: bytes) -> Any:
    """Decode JSON, or raise ValueError.

    orjson is strict and fast, but converts integers beyond 64 bits to floats.
    """
    value = orjson.loads(text)
    return json.loads(text) if LONG_NUMBER.search(text) else value


def encode(value: object) -> bytes:
    """Encode a graph's value as one line of JSON.

    An object without a JSON form becomes null, with a warning in the log.
    """
    try:
        return orjson.dumps(value, _convert, OPTIONS)
    except TypeError:  # orjson rejects lone surrogates and very large integers
        text = json.dumps(value, default=_convert, skipkeys=True)
        finite = json.loads(text, parse_constant=lambda _: None)  # NaN and infinity become null
        return json.dumps(finite, ensure_ascii=False).encode(errors="replace")


def plain(value: object) -> Any:
    """Return a copy of a value that contains only JSON types."""
    return json.loads(encode(value))


def exact(fields: Mapping[str, Any], name: str) -> Json:
    """Return the JSON form of fields that a handler has set.

    Raise 500 for a value that would become null.
    """
    found = {}
    for key, value in fields.items():
        try:
            found[str(key)] = json.loads(json.dumps(value, default=_json_form, allow_nan=False))
        except TypeError, ValueError:
            raise HTTPException(
                500, f"{key!r} in {name} has no JSON form; convert it to a string in the handler"
            ) from None
    return found


def _convert(value: Any) -> object:
    try:
        return _json_form(value)
    except TypeError:
        _warn_once(f"{type(value).__module__}.{type(value).__qualname__}")
        return None


@functools.lru_cache(MAX_TYPES)
def _warn_once(name: str) -> None:
    if not name.startswith("hawserdb."):  # the server hides its own objects
        log.warning("values of the class %s have no JSON form, so clients receive null", name)


@functools.lru_cache(MAX_TYPES)
def _adapter(kind: Any) -> TypeAdapter[Any] | None:
    """Return Pydantic's converter for a class, such as a URL or an IP address, or None."""
    try:
        return TypeAdapter(kind)
    except Exception:  # a class can define its own schema
        return None


def _model_fields(model: BaseModel) -> object:
    """Return the fields of a model.

    If a field has no JSON form of its own, the model's serializers may provide one.
    """
    fields = model.model_dump()
    try:
        orjson.dumps(fields, _json_form, OPTIONS)
    except TypeError:
        with contextlib.suppress(Exception):
            return model.model_dump(mode="json")
    return fields


def _json_form(value: Any) -> object:
    """Convert an object that JSON lacks, or raise TypeError."""
    if isinstance(value, BaseModel):
        # model_dump is slow, and each "values" event contains all messages.
        if type(value) in MESSAGES:
            return {**vars(value), **(value.model_extra or {})}
        return _model_fields(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        if isinstance(value, Interrupt):
            return {
                name: item for name, item in fields.items() if item is not None or name == "value"
            }
        return fields
    if isinstance(value, Send):
        return {"node": value.node, "input": value.arg}
    if isinstance(value, BaseException):
        return {"error": type(value).__name__, "message": str(value)}
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, (Sequence, set, frozenset, deque)):
        return list(value)
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, (decimal.Decimal, uuid.UUID, pathlib.PurePath, datetime.timedelta)):
        return str(value)
    if isinstance(value, enum.Enum):
        return value.value
    kind: Any = type(value)
    if kind.__module__ == "numpy" and hasattr(value, "tolist"):
        return value.tolist()
    # Pydantic converts all secrets to the same text, which would make them compare as equal.
    is_secret = isinstance(value, (SecretStr, SecretBytes))
    adapter = None if is_secret else _adapter(kind)
    if adapter:
        with contextlib.suppress(Exception):
            return adapter.dump_python(value, mode="json", warnings="error")
    raise TypeError(f"{type(value).__name__} has no JSON form")
