// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

// keepOwner does nothing, because files inherit their permissions from the directory.
func (*partial) keepOwner() error { return nil }
