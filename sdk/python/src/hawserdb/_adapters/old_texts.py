# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the stored questions about tool calls that have no entry in the field ``asked``.

Only their texts name the tool call.
"""

from __future__ import annotations

from .._codec.values import printable


def is_approval(question: str) -> bool:
    """Report whether a question asks for the approval of any call."""
    return "). Allow it?" in question and " wants to call " in question


def names_call(question: str, tool: str | None, call_id: str | None) -> bool:
    """Report whether a question asks to approve a call, with any agent and arguments."""
    return (
        printable(f" ({call_id}). Allow it?") in question
        and printable(f" wants to call {tool} with ") in question
    )
