// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package check verifies a history of operations against Hawser's guarantees. It treats the cluster
// as a black box: each checker states a guarantee, and lists the operations that violate it.
package check

import (
	"fmt"
	"strings"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Verdict is the result of one checker.
type Verdict struct {
	Name string `json:"name"`
	// Checked is the number of items that the checker examined. If it is zero, the run proved
	// nothing, and [Verdict.Good] returns false.
	Checked int `json:"checked"`
	// Violations describes up to maxViolations violations.
	Violations []string `json:"violations,omitempty"`
	// Note describes anything else that the checker observed and that does not violate the
	// guarantee.
	Note string `json:"note,omitempty"`
	// Inconclusive is the reason that the checker could not decide, or "".
	Inconclusive string `json:"inconclusive,omitempty"`
	// Picture is an HTML page that visualizes a violation, or nil.
	Picture []byte `json:"-"`
}

// Good reports whether the checker checked something and confirmed the guarantee.
func (v Verdict) Good() bool { return len(v.Violations) == 0 && v.Inconclusive == "" && v.Checked > 0 }

// Problem returns the reason that [Verdict.Good] is false, or "" if it is true.
func (v Verdict) Problem() string {
	switch {
	case len(v.Violations) > 0:
		return strings.Join(v.Violations, "; ")
	case v.Inconclusive == "" && v.Checked == 0:
		return "there was nothing to check"
	default:
		return v.Inconclusive
	}
}

const maxViolations = 20

func (v *Verdict) add(format string, args ...any) {
	if len(v.Violations) < maxViolations {
		v.Violations = append(v.Violations, fmt.Sprintf(format, args...))
	}
}

func (v *Verdict) note(text string) {
	if v.Note != "" {
		text = v.Note + "; " + text
	}
	v.Note = text
}

// describe formats an operation for a violation message.
func describe(op history.Op) string {
	s := fmt.Sprintf("client %d %s %s", op.Client, op.Kind, op.Agent)
	if op.Number != 0 {
		s += fmt.Sprintf("@%d", op.Number)
	}
	if op.Expect != nil {
		s += fmt.Sprintf(" expecting %d", *op.Expect)
	}
	if op.As != "" {
		s += " as " + op.As
	}
	if op.Node != "" {
		s += " at " + op.Node
	}
	if op.Epoch != 0 {
		s += fmt.Sprintf(" under %d", op.Epoch)
	}
	if op.Reason != "" {
		s += fmt.Sprintf(" (%s)", op.Reason)
	}
	if op.To != "" {
		s += " to " + op.To
	}
	if op.Lease != "" {
		s += fmt.Sprintf(" with the lease %s", op.Lease)
	}
	if op.Sure != 0 {
		s += fmt.Sprintf(" (certain until %.3fs)", op.Sure.Seconds())
	}
	if op.Effect != "" {
		s += fmt.Sprintf(" effect %q with key %q", op.Effect, op.Key)
	}
	if len(op.Values) > 0 {
		s += fmt.Sprintf(" of %q", op.Values)
	}
	if len(op.Numbers) > 0 {
		s += fmt.Sprintf(" numbers %d", op.Numbers)
	}
	return s + fmt.Sprintf(" [%.3fs-%.3fs] %s: version %d %q, revision %d %s",
		op.Call.Seconds(), op.Return.Seconds(), op.Outcome, op.Version, op.Value, op.Revision, op.Error)
}
