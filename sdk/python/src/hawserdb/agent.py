# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles that load, save and claim agents."""

from ._base.public import publish
from ._store.agent import Agent, Owned

__all__ = ["Agent", "Owned"]

publish(__name__, "_store.agent")
