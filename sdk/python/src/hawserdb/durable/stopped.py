# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The exceptions that unwind a workflow without failing it."""


class Stopped(BaseException):
    """Unwinds a workflow whose run cannot continue in this process now. Do not catch it.

    The run waits for a person, a time or a message, or another process has taken it over.
    """


class Unwound(Stopped):
    """Ends the replay of a cancelled run at the first step that has no recorded outcome.

    The steps that the workflow has registered with ``on_cancel`` are executed next.
    """
