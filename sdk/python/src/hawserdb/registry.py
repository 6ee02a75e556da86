# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Registers and calls load-balanced services."""

from ._agents.registry import AsyncService, Instance, Service
from ._base.public import publish

__all__ = ["AsyncService", "Instance", "Service"]

publish(__name__, "_agents.registry")
