# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A server for LangGraph's Agent Server protocol, in the extra ``hawserdb[langgraph-server]``."""

from ..._base.extra import extra

with extra("langgraph-server"):
    from .._common import requirements as _requirements

    _requirements.refuse_old_packages()

    from . import compat

    with compat.LANGGRAPH.checked({}):
        from ._app import create_app

__all__ = ["create_app"]
