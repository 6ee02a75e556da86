# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The runner, which continues a claimed run until it ends or waits, and saves the result."""
