# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Sessions and durable runs for the OpenAI Agents SDK."""

from .._base.extra import extra

with extra("openai"):
    from .runs import StreamedRun, run_agent, run_agent_streamed
    from .session import HawserSession

__all__ = ["HawserSession", "StreamedRun", "run_agent", "run_agent_streamed"]
