# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes and decodes states. Bytes are stored unchanged, and other values as JSON."""

from __future__ import annotations

import dataclasses
import json
from typing import Any

from .._base.errors import Invalid
from . import loss as _loss
from .hints import MISMATCHES, Hint, validate
from .plain import Unencodable, to_json

JSON, BYTES = "application/json", "application/octet-stream"
BINARY = (bytes, bytearray, memoryview)


def encode(state: Any, what: str = "state") -> tuple[bytes, str]:
    """Return a value's bytes and content type.

    Raise Invalid, which calls the value ``what``, if JSON cannot represent it.
    """
    if isinstance(state, BINARY):
        return bytes(state), BYTES
    try:
        return to_json(state), JSON
    except Unencodable as error:
        raise Invalid(error.describe(what)) from None
    except RecursionError:
        raise Invalid(f"{what} is nested too deeply") from None
    except ValueError as cause:  # an integer that exceeds Python's limit on digits
        raise Invalid(f"{what} is not JSON serializable: {cause}") from None


def encode_state(state: Any, kind: Any = None) -> tuple[bytes, str]:
    """Return what :func:`encode` returns, if the state passes :func:`check`."""
    data, content_type = encode(state)
    check(state, data, kind)
    return data, content_type


def encode_payload(payload: Any) -> bytes:
    """Return the bytes of a message or a request. Raise Invalid if they would lack data."""
    data, _ = encode(payload, "payload")
    try:
        _loss.check_data(payload)
    except Unencodable as error:
        raise Invalid(error.describe("payload")) from None
    return data


def check(state: Any, data: bytes, kind: Any = None) -> None:
    """Raise Invalid unless ``data``, the encoded state, restores it without a loss.

    ``kind`` is the class as which the next step gets the state. Without it, a state whose own class
    does not decode it passes, because a program may only read its JSON data.
    """
    cls = kind or kind_of(state)
    try:
        restored = cls and decode(data, JSON, cls)
    except Exception as error:  # also those of the class's own code
        if kind:
            reason = error.__cause__ if isinstance(error, Invalid) else error
            raise Invalid(
                f"state: the next step could not load it as {kind.__name__}: {reason}"
            ) from error
        cls = None
    try:
        if cls:
            _loss.compare(state, restored, Hint(cls))
        else:
            _loss.check_data(state)
    except Unencodable as error:
        raise Invalid(error.describe("state")) from None
    except RecursionError:
        raise Invalid("the state is nested too deeply") from None


def kind_of(state: Any) -> Any:
    """Return the class as which a state must be decoded to round-trip, or None for plain JSON."""
    has_class = dataclasses.is_dataclass(state) or hasattr(state, "model_validate_json")
    return type(state) if has_class else None


def decode(data: bytes, content_type: str, as_: Any = None, what: str = "the stored state") -> Any:
    """Decode a value, as an instance of ``as_`` if that is given. An error calls it ``what``."""
    if as_ is bytes or (as_ is None and content_type.partition(";")[0].strip() != JSON):
        return data
    try:
        if hasattr(as_, "model_validate_json"):  # pydantic
            return validate(as_.model_validate_json, data)
        value = json.loads(data)
        return value if as_ is None else convert(value, as_)
    except MISMATCHES as cause:
        wanted = "valid JSON" if as_ is None else f"a valid {getattr(as_, '__name__', as_)}"
        raise Invalid(f"{what} is not {wanted}: {cause}") from cause


def convert(value: Any, kind: Any) -> Any:
    """Convert JSON data to the type that a hint names."""
    return Hint(kind).convert(value)
