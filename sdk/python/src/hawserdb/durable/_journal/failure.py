# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts errors to JSON without their secrets, and restores them."""

from __future__ import annotations

import contextlib
import enum
import io
import json
import types
import urllib.error
from collections.abc import Iterator
from typing import Any, cast

from ..._base.errors import Invalid
from ..._base.names import exported, find_class, find_moved_classes, name_of
from ..._base.scrub import HIDDEN, MAX_TEXT, SECRET_NAME, scrub
from ..._codec.values import Values, printable
from ..._engine.records import ErrorRecord

MAX_DEPTH = 4  # max nesting of errors that are attributes or causes of other errors
STAND_IN = "_hawser_stand_in"  # marks a class that unpack_error has created


def _scrub_part(name: str, value: Any) -> Any:
    """Return the value of an error's attribute or item ``name``, with its secrets hidden."""
    if isinstance(value, (list, tuple)) and not hasattr(value, "_fields"):
        # In a command line or a header pair, an item such as "--token" names the next item.
        names = [
            "",
            *(item.decode("latin-1") if isinstance(item, bytes) else item for item in value),
        ]
        hidden = [
            isinstance(name, str) and " " not in name and SECRET_NAME.search(name) for name in names
        ]
        items = [
            HIDDEN if hide and isinstance(item, (str, bytes)) else item
            for hide, item in zip(hidden, value, strict=False)
        ]
        value = tuple(items) if isinstance(value, tuple) else items
    if value is not None and SECRET_NAME.search(name):
        return HIDDEN
    if isinstance(value, (bytes, bytearray)):
        return scrub(value.decode("latin-1")).encode("latin-1")
    return scrub(value) if isinstance(value, str) and not isinstance(value, enum.Enum) else value


def message_of(error: BaseException) -> str:
    """Return the message of an error, even if its ``__str__`` fails."""
    try:
        return str(error)
    except Exception:
        return ""


def describe(error: BaseException) -> str:
    """Return the class and the message of an error as readable text."""
    return f"{type(error).__name__}: {printable(scrub(message_of(error)))}"


def pack_error(
    error: BaseException, depth: int = 0, *, keep_subclasses: bool = False
) -> ErrorRecord:
    """Return the stored form of an error: its classes, message, cause and storable attributes."""
    values = Values(edit=_scrub_part, keep_subclasses=keep_subclasses)
    classes = [name_of(kind) for kind in type(error).__mro__ if issubclass(kind, BaseException)]
    packed = values.pack("message", message_of(error), "")
    kept: ErrorRecord = {"classes": classes, "message": packed["message"]}
    if "message_types" in packed:
        kept["message_types"] = packed["message_types"]
    attributes = {}
    for name, value in _attributes(error):
        if isinstance(value, BaseException) and depth < MAX_DEPTH:
            inner = pack_error(value, depth + 1, keep_subclasses=keep_subclasses)
            kept.setdefault("errors", {})[name] = inner
        with contextlib.suppress(Invalid):
            if len(json.dumps(values.pack("", {name: value}, "", exact=True))) <= 2 * MAX_TEXT:
                attributes[name] = value
    packed = values.pack("attributes", attributes, "", exact=True)
    kept["attributes"] = packed["attributes"]
    if "attributes_types" in packed:
        kept["attributes_types"] = packed["attributes_types"]
    with contextlib.suppress(Exception):
        kept["status"] = int(error.response.status_code)  # type: ignore[attr-defined]
    if members := members_of(error):
        kept["members"] = [
            pack_error(member, depth + 1, keep_subclasses=keep_subclasses) for member in members
        ]
    return kept


def _attributes(error: BaseException) -> Iterator[tuple[str, Any]]:
    yield "args", error.args
    if error.__cause__ is not None:
        yield "__cause__", error.__cause__
    yield from vars(error).items()
    for kind in type(error).__mro__:
        for name, slot in vars(kind).items():  # built-in errors keep errno and others in slots
            if isinstance(slot, types.MemberDescriptorType) and not name.startswith("__"):
                value = getattr(error, name, None)
                if value is not None and (name, kind) != ("obj", AttributeError):
                    yield name, value


def members_of(error: BaseException) -> tuple[BaseException, ...]:
    """Return the errors in an exception group."""
    return error.exceptions if isinstance(error, BaseExceptionGroup) else ()


def check_error_class(kept: ErrorRecord) -> None:
    """Raise Invalid if a deploy has moved the class of a recorded error, and several classes fit.

    No ``except`` clause for the right class would match the restored error. The members of an
    exception group are checked too, but not an error's cause, which selects no clause.
    """
    for member in kept.get("members", ()):
        check_error_class(member)
    for index, name in enumerate(kept["classes"]):
        candidates = _candidates(name, kept["classes"][index + 1 :])
        if len(candidates) > 1:
            names, module = " or ".join(sorted(map(name_of, candidates))), name.partition(":")[0]
            raise Invalid(
                f"the class {name} of a recorded error may have moved to {names}; "
                f"import the correct class in module {module}, and load that module"
            )
        if candidates:
            return


def unpack_error(kept: ErrorRecord) -> BaseException:
    """Return an error like the recorded one.

    If this process lacks the error's class, a class with the same name and the nearest known base
    class takes its place.
    """
    values = Values()
    message = values.unpack("message", kept)
    attributes = values.unpack("attributes", kept, strict=False)
    attributes |= {name: unpack_error(inner) for name, inner in kept.get("errors", {}).items()}
    module, _, name = kept["classes"][0].partition(":")
    body = {
        "__module__": module,
        "__qualname__": name,
        "__str__": lambda _: message,
        STAND_IN: True,
    }
    for index, recorded in enumerate(kept["classes"]):
        candidates = _candidates(recorded, kept["classes"][index + 1 :])
        if len(candidates) != 1 or not issubclass(kind := candidates[0], BaseException):
            continue
        with contextlib.suppress(Exception):
            error = _make(kind, kept, attributes)
            if recorded == kept["classes"][0] and message_of(error) == message:
                return error
        with contextlib.suppress(Exception):
            return _make(type(name.rpartition(".")[2], (kind,), body), kept, attributes)
    return Exception(message)


def _candidates(name: str, following: list[str]) -> list[type]:
    """Return the error class with a recorded name, or the classes to which it may have moved.

    A moved class must have the recorded name, and its base classes must appear in ``following``,
    the recorded names of the base classes.
    """
    found: object = find_class(name)
    if isinstance(found, type) and STAND_IN in vars(found):
        base = found.__bases__[0]
        found = base if name_of(base) == name else exported(name)
    if isinstance(found, type):
        return [found]
    bases = [base.partition(":")[2] for base in following]

    def fits(cls: type) -> bool:
        own = [base.__qualname__ for base in cls.__mro__[1:] if issubclass(base, BaseException)]
        remaining = iter(bases)
        return (
            issubclass(cls, BaseException)
            and STAND_IN not in vars(cls)
            and own[:1] == bases[:1]
            and all(base in remaining for base in own)
        )

    return [cls for cls in find_moved_classes(name) if fits(cls)]


def _make(kind: Any, kept: ErrorRecord, attributes: dict[str, Any]) -> BaseException:
    """Return an error of a class without calling the constructor, whose parameters are unknown."""
    if "members" in kept:
        error = kind.__new__(
            kind,
            attributes.get("message", ""),
            [unpack_error(member) for member in kept["members"]],
        )
    elif hasattr(kind, "from_exception_data"):  # pydantic's ValidationError
        error = kind.from_exception_data("", [])
    else:
        error = next(base for base in kind.__mro__ if base.__module__ == "builtins").__new__(kind)
    if isinstance(error, urllib.error.HTTPError):  # it cannot be printed without a file to wrap
        error.__init__("", 0, "", cast("Any", {}), io.BytesIO())  # type: ignore[misc]
        attributes = {name: value for name, value in attributes.items() if name != "fp"}
    more = (
        {"response": types.SimpleNamespace(status_code=kept["status"])} if "status" in kept else {}
    )
    for name, value in {**more, **attributes}.items():
        with contextlib.suppress(AttributeError, TypeError):
            object.__setattr__(error, name, value)
    return cast("BaseException", error)
