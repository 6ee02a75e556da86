# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Ownership: acquires, renews and releases claims and locks.

It may import ``_transport`` and the layers below it.
"""
