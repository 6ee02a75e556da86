# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The conversations of Pydantic AI, and its agents within durable runs."""

from .._extra import extra

with extra("pydantic-ai"):
    from .release import checked_release

with checked_release():
    from .conversations import HawserConversationStore
    from .durability import HawserDurability

__all__ = ["HawserConversationStore", "HawserDurability"]
