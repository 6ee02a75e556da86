# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Code that several adapters of frameworks share.

The adapters themselves are public modules, and never import each other. It may import ``durable``
and the layers below it.
"""
