// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"reflect"
	"sync"
)

const (
	// minSampled is the size in bytes from which a [Sampler] may skip the comparison of a state.
	minSampled = 32 << 10
	// samplePeriod is the number of comparisons of one type that are all made. Afterwards, one in samplePeriod
	// is made. A single agent never needs more.
	samplePeriod = 32
)

// Sampler thins out the comparisons of many agents whose states are large and have the same type. A
// comparison costs as much CPU time as five saves. The zero value is ready to use, and is safe for
// concurrent use.
type Sampler struct {
	mu  sync.Mutex
	due map[reflect.Type]uint64 // guarded by mu
}

// allows counts a comparison that is due, and reports whether to make it. s may be nil.
func (s *Sampler) allows(t reflect.Type, size int) bool {
	if s == nil || size < minSampled {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.due == nil {
		s.due = map[reflect.Type]uint64{}
	}
	s.due[t]++
	return s.due[t] <= samplePeriod || s.due[t]%samplePeriod == 0
}
