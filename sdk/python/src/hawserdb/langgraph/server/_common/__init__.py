# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Helpers that all parts of the server use."""
