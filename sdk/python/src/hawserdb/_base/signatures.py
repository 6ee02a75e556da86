# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the signatures of a program's functions."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import Any

if sys.version_info >= (3, 14):
    import annotationlib


def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return the signature of a function, even if its annotations use names that exist only for type checkers.

    From Python 3.14 on, ``inspect.signature`` evaluates annotations, and raises NameError for such a name. Here the
    name becomes a ``ForwardRef``. The other errors are those of ``inspect.signature``.
    """
    if sys.version_info >= (3, 14):
        return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=annotationlib.Format.FORWARDREF)
    return inspect.signature(function, follow_wrapped=follow_wrapped)
