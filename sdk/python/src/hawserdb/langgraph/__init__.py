# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A checkpointer and a store for LangGraph. Install them with ``hawserdb[langgraph]``."""

from .._base.extra import extra

with extra("langgraph"):
    import langgraph as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

    from . import compat

    with compat.RELEASE.checked({}):
        from ._migrate import copy_threads, verify_threads
        from .errors import CannotResume, CheckpointGone, ConcurrentRun
        from .resumer import Resumer
        from .saver import HawserSaver
        from .store import HawserStore

__all__ = [
    "CannotResume",
    "CheckpointGone",
    "ConcurrentRun",
    "HawserSaver",
    "HawserStore",
    "Resumer",
    "copy_threads",
    "verify_threads",
]
