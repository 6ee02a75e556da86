# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Saves and loads several agents at once, with the messages that the saves consume and send."""

from ._base.public import publish
from ._store.transaction import Transaction

__all__ = ["Transaction"]

publish(__name__, "_store.several", "_store.transaction")
