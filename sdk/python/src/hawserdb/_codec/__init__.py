# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts values to bytes and back: states, deltas, typed values and patches.

It may import ``_base``.
"""
