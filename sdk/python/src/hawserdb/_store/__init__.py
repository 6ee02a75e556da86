# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The data of agents: versions, messages, effects, output streams and events.

It may import ``_leases`` and the layers below it.
"""
