# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The types of the records that the server stores, and the predicates for their states.

A record is stored as JSON. Records of all earlier releases must stay readable, so declare a new
field as ``NotRequired``.
"""
