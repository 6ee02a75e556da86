# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Re-exports ``Worker`` under the import path that earlier releases offered."""

from ._worker.worker import Worker

__all__ = ["Worker"]
