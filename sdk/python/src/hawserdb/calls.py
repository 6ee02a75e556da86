# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Retries, timeouts, circuit breakers and limits for calls to models, tools and services."""

from ._base.public import publish
from ._tasks.calls import CallPolicy

__all__ = ["CallPolicy"]

publish(__name__, "_tasks.calls")
