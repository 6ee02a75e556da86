// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import "context"

const (
	// The work of a comparison is limited to budget × (total length of both states) + minBudget. A
	// unit of work is about the time to scan one byte. That is enough except for pathological input.
	budget, minBudget = 32, 1 << 25
	// checkInterval is the work between two checks of the context.
	checkInterval = 1 << 16
)

// meter limits the work of one comparison.
type meter struct {
	done <-chan struct{}
	// left is the work that may still be done. nextCheck is the value of left below which the
	// context is checked again.
	left, nextCheck int64
	isCanceled      bool
}

func newMeter(ctx context.Context, size int) *meter {
	left := budget*int64(size) + minBudget
	return &meter{done: ctx.Done(), left: left, nextCheck: left}
}

// spend records n units of work.
func (m *meter) spend(n int) {
	m.left -= int64(n)
	if m.left >= m.nextCheck {
		return
	}
	m.nextCheck = m.left - checkInterval
	select {
	case <-m.done:
		m.isCanceled = true
	default:
	}
}

// isExhausted reports whether the budget is used up, or the context has ended.
func (m *meter) isExhausted() bool { return m.left < 0 || m.isCanceled }
