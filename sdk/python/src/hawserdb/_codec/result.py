# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes the results of effects: as plain JSON if possible, or else with their types."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from typing import Any

from . import loss as _loss
from . import state as _state
from .convert import convert
from .hints import Hint
from .plain import Unencodable
from .values import Values

PACKED = "hawser_result"  # the key of a result that plain JSON cannot hold
PACKED_KEYS = {PACKED, PACKED + "_types"}


def encode(result: Any) -> bytes | None:
    """Encode a result as JSON, or return None if its type is not supported.

    Raise Unencodable if the JSON would lack a secret or other data. There is no other error,
    because the call has already happened.
    """
    with contextlib.suppress(Exception):
        data, kind = _state.encode(result)
        _loss.check_data(result)
        if kind == _state.JSON and not _is_packed(json.loads(data)):
            return data
    packed = _pack(result, exact=False)
    if packed is None and (loss := _loss_of(lambda: _loss.check_data(result))):
        raise loss
    return packed


def _loss_of(check: Callable[[], None]) -> Unencodable | None:
    """Return the loss that a check finds."""
    try:
        check()
    except Unencodable as loss:
        return loss
    except Exception:  # also those of the value's own code
        return None
    return None


def _pack(result: Any, *, exact: bool) -> bytes | None:
    """Return a result as JSON with a list of its types, or None if it cannot be stored."""
    with contextlib.suppress(Exception):
        data, _ = _state.encode(
            {PACKED + "_types": [], **Values().pack(PACKED, result, "the result", exact=exact)}
        )
        decode(data)  # another process must be able to read it
        return data
    return None


def encode_as(result: Any, as_: Any, max_size: int) -> bytes | None:
    """Return what encode returns, with the types if ``as_`` would restore another value.

    That is the case for an instance of a subclass, or a field with the type Any that holds a date.
    Raise Unencodable if neither form restores the result.
    """
    data = encode(result)
    if as_ is None or data is None:
        return data
    loss = None
    with contextlib.suppress(Exception):  # a mismatch is reported after it has been recorded
        restored = convert(decode(data), as_)
        # The responses of API clients have private attributes that no program needs.
        loss = _loss_of(lambda: _loss.compare(result, restored, Hint(as_), has_attributes=False))
        if not loss and restored == result:
            return data
    packed = _pack(result, exact=True)
    if packed is None:
        if loss:
            raise loss
        return data
    has_types = bool(json.loads(packed)[PACKED + "_types"])
    return packed if has_types and (loss or len(packed) <= max_size) else data


def decode(data: bytes, *, strict: bool = True) -> Any:
    """Return a recorded result.

    Unless ``strict`` is set, a value whose class is missing stays JSON.
    """
    # `hawser effect resolve --done` needs no result.
    value: Any = _state.decode(data, _state.JSON) if data else None
    return Values().unpack(PACKED, value, strict=strict) if _is_packed(value) else value


def read(data: bytes, *, strict: bool = True) -> Any:
    """Return what decode returns.

    An operator or a Go program may record a result that is not JSON: return it as text or bytes.
    """
    try:
        json.loads(data or "null")
    except ValueError:
        with contextlib.suppress(UnicodeDecodeError):
            return data.decode()
        return data
    return decode(data, strict=strict)


def _is_packed(value: Any) -> bool:
    return isinstance(value, dict) and value.keys() == PACKED_KEYS
