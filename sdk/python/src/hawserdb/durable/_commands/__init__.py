# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The parts of ``python -m hawserdb.durable``, such as the deploy check."""
