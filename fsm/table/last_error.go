// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser"

// LastError is the stored form of a [hawser.LastError]. It may contain personal data, so no event, alert,
// audit entry or archive includes it.
type LastError struct {
	Text, Instance string
	Since, At      int64
	// Epoch is the epoch of the claim under which the step has failed.
	Epoch uint64
	// IsQueued is set if the agent was in the index of due agents, whose workers retry the step.
	IsQueued bool
}

// IsZero reports whether e describes no failure.
func (e *LastError) IsZero() bool { return e.Text == "" }

// Fields implements [Record].
func (e *LastError) Fields(f *Fields) {
	f.String(&e.Text, &e.Instance)
	f.Int(&e.Since, &e.At)
	f.Uint(&e.Epoch)
	f.Bool(&e.IsQueued)
	f.Check(!e.IsZero())
}

// Describe returns the public form of e, or nil if e is zero.
func (e *LastError) Describe() *hawser.LastError {
	if e.IsZero() {
		return nil
	}
	return &hawser.LastError{Text: e.Text, Instance: e.Instance, Since: Unix(e.Since), At: Unix(e.At)}
}

// ClearLastError removes the error of the agent's last step, if there is one.
func (a *Agent) ClearLastError() {
	if !a.LastError.IsZero() {
		a.LastError = LastError{}
		a.Changed = true
	}
}
