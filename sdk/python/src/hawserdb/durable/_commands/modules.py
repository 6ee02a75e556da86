# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the workflows of the module that a command names."""

import importlib
import sys

from ..workflow import AnyWorkflow, WorkflowFunction


def load(module: str) -> dict[str, AnyWorkflow]:
    """Import a module, and return its workflows by their full names. Exit if there are none."""
    sys.path.insert(0, "")
    try:
        names = vars(importlib.import_module(module))
    except ModuleNotFoundError as error:
        if not error.name or not f"{module}.".startswith(f"{error.name}."):
            raise  # the module exists, but imports a missing module
        sys.exit(
            f"module {module!r} not found in the current directory or the installed packages; "
            "for orders.py, pass orders"
        )
    found: dict[str, AnyWorkflow] = {}
    for item in names.values():
        if not isinstance(item, WorkflowFunction):
            continue
        first = found.setdefault(item.full_name, item._declared)
        if first is not item._declared:
            sys.exit(
                f"module {module!r} has two workflows named {item.full_name!r}; "
                "rename one with name="
            )
    if not found:
        sys.exit(f"module {module!r} has no function decorated with @durable.workflow")
    return found
