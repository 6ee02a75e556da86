# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The model test: generated programs and events, played against real workers and nodes.

See README.md.
"""
