# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs under asyncio: their event loops, their steps, and the tasks and threads they start."""
