# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Sessions and durable runs for the OpenAI Agents SDK."""

from .._base.extra import extra

with extra("openai"):
    import agents as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

from . import compat

with compat.RELEASE.checked({}):
    from .runs import StreamedRun, run_agent, run_agent_streamed
    from .session import HawserSession

__all__ = ["HawserSession", "StreamedRun", "run_agent", "run_agent_streamed"]
