// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !unix || aix || solaris

package datadir

import "os"

// checkAccess does nothing on this platform, where file modes do not determine access. Starting the
// node reveals any problem.
func checkAccess(string, bool) error { return nil }

func mayChangeMode(os.FileInfo) bool { return true }
