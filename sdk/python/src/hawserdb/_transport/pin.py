# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a client with its cluster.

The nodes decide, as docs/reference/http-conventions.md describes.
"""

from __future__ import annotations

import re
import threading

from .._base.errors import Invalid
from .._base.setting import clean

HEADER = "Cluster-Id"
ANY = "any"


def parse_cluster(text: str | None) -> str:
    """Return the cluster id in $HAWSER_CLUSTER, or "" if there is none."""
    text = clean(text or "", "$HAWSER_CLUSTER")
    if text and not re.fullmatch(r"[0-9A-Fa-f]{32}", text):
        raise Invalid(
            "$HAWSER_CLUSTER must be a cluster id of 32 hex digits; "
            '"hawser cluster status" shows the id'
        )
    return text


class Pin:
    """The cluster of a client: the cluster that responded first, or its replacement."""

    def __init__(self, value: str = "") -> None:
        self.value = value or ANY
        self.is_given = bool(value)  # a client never leaves a given cluster for an unrelated one
        self._lock = threading.RLock()

    def update(self, sent: str, received: str | None) -> None:
        """Adopt the cluster of a response.

        A late response to a request with an earlier pin changes nothing.
        """
        if received and received != sent:
            with self._lock:
                if self.value == sent:
                    self.value = received
