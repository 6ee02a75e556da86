# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The two clients, ``Hawser`` and ``AsyncHawser``, which offer all lower layers to programs.

It may import ``_agents`` and the layers below it.
"""
