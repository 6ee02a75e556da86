# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A checkpointer and a store for LangGraph. Install them with ``hawserdb[langgraph]``."""

import sys

from .._base import signals as _signals
from .._base.extra import extra

# Python imports this package before it runs the command, whose name is "-m" until then.
_is_serve_command = sys.argv[:2] == ["-m", "serve"] and __name__ in sys.orig_argv
if _is_serve_command:
    _signals.exit_on_sigterm()

try:
    with extra("langgraph-server" if _is_serve_command else "langgraph"):
        import langgraph as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

        if _is_serve_command:  # the saver's check would name only one package
            from ._common.requirements import refuse_old_packages as _refuse_old_packages

            _refuse_old_packages()

        from . import compat

        with compat.RELEASE.checked({}):
            from ._migrate import copy_threads, verify_threads
            from .errors import CannotResume, CheckpointGone, ConcurrentRun
            from .resumer import Resumer
            from .saver import HawserSaver
            from .store import HawserStore
except ImportError as _error:
    if _is_serve_command:
        sys.exit(_error.msg)
    raise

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
