// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import "time"

// CacheAll makes the lister treat every namespace as large.
func (l *Lister) CacheAll() { l.smallCalls = 0 }

// Age moves the last use of each cached catalog into the past.
func (l *Lister) Age(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.cache {
		k.usedAt = k.usedAt.Add(-d)
	}
}
