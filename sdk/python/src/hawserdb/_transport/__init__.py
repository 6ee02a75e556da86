# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Sends HTTP requests to the nodes of a cluster or a folder, with retries and failover.

It may import ``_tasks``, ``_codec`` and ``_base``.
"""
