# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs agents in steps, for ``run`` and ``serve``, with their questions, votes and services.

It may import ``_workers`` and the layers below it.
"""
