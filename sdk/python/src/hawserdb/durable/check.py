# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The path under which earlier releases offer the deploy check to Python programs."""

from ._commands.check import check_module, unfinished

__all__ = ["check_module", "unfinished"]
