# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A conversation store and durable runs for Pydantic AI."""

from .._base.extra import extra

with extra("pydantic-ai"):
    import pydantic_ai as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

from .compat import PARTS, RELEASE

with RELEASE.checked(PARTS):
    from .conversations import HawserConversationStore
    from .durability import HawserDurability

__all__ = ["HawserConversationStore", "HawserDurability"]
