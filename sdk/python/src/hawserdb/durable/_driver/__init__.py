# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The driver, which tells the engine what a workflow does and executes the engine's commands."""
