# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The exceptions that unwind a workflow without failing it."""


class Stopped(BaseException):
    """Ends a workflow in this process: it waits for a person or a time, or belongs to another process. No program catches it."""


class Unwound(Stopped):
    """Ends the replay of a cancelled run at its first step without an outcome. The cleanup steps follow."""
