# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Classifies the errors of common libraries as transient or permanent, without importing them."""

from ._base.public import publish
from ._base.transient import is_transient, retry_after

__all__ = ["is_transient", "retry_after"]

publish(__name__, "_base.transient")
