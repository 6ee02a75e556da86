# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A client that measures its traffic."""

from __future__ import annotations

from hawserdb import Hawser
from hawserdb._codec import delta


class Counting(Hawser):
    """Counts the bytes of all bodies, and can damage the deltas that it gets."""

    def __init__(self, url):
        super().__init__(url)
        self.moved = self.loads = 0
        self.damage = lambda body: body

    def call(self, method, path, **options):
        answer = super().call(method, path, **options)
        self.moved += len(options.get("body") or b"") + len(answer.body)
        self.loads += method == "GET" and path.startswith("state/")
        if answer._fields.get("content-type") == delta.CONTENT_TYPE:
            answer.body = self.damage(answer.body)
        return answer
