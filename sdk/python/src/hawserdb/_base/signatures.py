# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the signatures of a program's functions, and the annotations of its classes."""

from __future__ import annotations

import annotationlib
import inspect
import typing
from collections.abc import Callable
from typing import Any


def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return a function's signature, even if its annotations need ``TYPE_CHECKING`` names.

    By default, ``inspect.signature`` raises NameError for such a name. Here the name becomes a
    ``ForwardRef``. The other errors are those of ``inspect.signature``.
    """
    return inspect.signature(
        function, follow_wrapped=follow_wrapped, annotation_format=annotationlib.Format.FORWARDREF
    )


def hints_of(cls: type, local_names: dict[str, Any] | None = None) -> dict[str, Any]:
    """Return the types of a class's fields.

    A name that exists only for type checkers is a ``ForwardRef``.
    """
    return typing.get_type_hints(cls, localns=local_names, format=annotationlib.Format.FORWARDREF)


def missing_type(hint: typing.ForwardRef) -> str:
    """Return the text of the error for a value whose type exists only for type checkers."""
    return (
        f"the type {hint.__forward_arg__} is needed to restore the value; "
        "import it outside of TYPE_CHECKING"
    )
