# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Re-exports the deploy check under the import path that earlier releases offered."""

from ._commands.check import check_module, unfinished

__all__ = ["check_module", "unfinished"]
