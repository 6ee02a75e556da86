# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The HTTP API: its checks, its routes and its two protocols."""
