# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The vocabulary of all layers: errors, versions, names and settings.

It imports no other part of ``hawserdb``.
"""
