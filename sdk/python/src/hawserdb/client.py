# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The synchronous client of a Hawser cluster."""

from ._base.public import publish
from ._client.client import Hawser

__all__ = ["Hawser"]

publish(__name__, "_client.client")
