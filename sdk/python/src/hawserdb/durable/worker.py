# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The path under which earlier releases offer ``Worker``."""

from ._worker.worker import Worker

__all__ = ["Worker"]
