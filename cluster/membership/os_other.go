// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !unix || aix || solaris

package membership

import "os"

// checkAccess leaves it to the start to find out: modes do not tell it here.
func checkAccess(string, bool) error { return nil }

func mayChangeMode(os.FileInfo) bool { return true }
