# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Claims due agents for every kind of worker, and reports the health of their steps.

It may import ``_store`` and the layers below it.
"""
