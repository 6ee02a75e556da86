// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package procgroup

import "syscall"

// DetachedAttr is like [Attr], but also shields the command from Ctrl-C on Windows.
func DetachedAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
