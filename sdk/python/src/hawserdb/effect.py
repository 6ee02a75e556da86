# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Effects: external calls that must not happen twice."""

from ._base.public import publish
from ._store.effect import Policy, Scalar

__all__ = ["Policy", "Scalar"]

publish(__name__, "_store.effect")
