# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Acquires, renews and releases claims on agents and locks."""

from ._base.public import publish
from ._leases.hold import Hold

__all__ = ["Hold"]

publish(__name__, "_leases.hold")
