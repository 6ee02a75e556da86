# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Threads and waits, which the synchronous API and the asyncio API share, and the call policies.

It may import ``_base``.
"""
