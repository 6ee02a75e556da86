// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

// KeepOwner does nothing, because files inherit their permissions from the directory.
func (*PartialFile) KeepOwner() error { return nil }

// UseDirectoryOwner does nothing, because a new file inherits the permissions of its directory.
func (*PartialFile) UseDirectoryOwner() {}
