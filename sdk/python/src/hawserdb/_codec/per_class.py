# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Caches what the codecs find out about classes."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any


def per_class[T](function: Callable[[Any], T]) -> Callable[[Any], T]:
    """Cache the results of a function of a class."""
    return functools.lru_cache(maxsize=1024)(function)
