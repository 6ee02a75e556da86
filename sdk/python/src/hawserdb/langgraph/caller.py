# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The released name of ``compat``."""

from .compat import PARTS, RELEASE, Loop, check_release, is_walking, read, starting_run

__all__ = ["PARTS", "RELEASE", "Loop", "check_release", "is_walking", "read", "starting_run"]
