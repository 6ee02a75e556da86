// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows && (!unix || aix || solaris)

package disk

import "errors"

// Lock implements File.
func (osFile) Lock() error {
	return errors.New("the hawser server does not support this operating system: it cannot lock a data directory")
}
