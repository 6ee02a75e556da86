# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The runner: executes a run that this process owns until it ends or waits, and saves it."""
