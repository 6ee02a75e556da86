// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build sim

package world

import (
	"fmt"
	"slices"
	_ "unsafe" // for go:linkname
)

// The first entries of two tables of Go's runtime. The linker allows this with -checklinkname=0.
var (
	//go:linkname waitReasons runtime.waitReasonStrings
	waitReasons [32]string
	//go:linkname isIdle runtime.isIdleInSynctest
	isIdle [32]bool
)

// Runnable reports whether the program was built with [BuildFlags].
const Runnable = true

// idleLocks lets virtual time pass while a goroutine waits for a mutex. Otherwise time stops for
// ever when the holder waits for a slow disk or a cut link, as holders in raft-wal, Pebble and crypto/tls do.
func idleLocks() error {
	for _, reason := range []string{"sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"} {
		i := slices.Index(waitReasons[:], reason)
		if i < 0 {
			return fmt.Errorf("this version of Go has no wait reason %q: adapt sim/world/locks.go", reason)
		}
		isIdle[i] = true
	}
	return nil
}
