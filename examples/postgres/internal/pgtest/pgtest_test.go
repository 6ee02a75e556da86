// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtest

import (
	"fmt"
	"strings"
	"testing"
)

// verdict is a fake testing.TB that records whether a test was skipped or failed.
type verdict struct {
	testing.TB

	skipped, failed string
}

func (v *verdict) Helper()          {}
func (v *verdict) Skip(args ...any) { v.skipped = fmt.Sprint(args...); panic(v) }
func (v *verdict) Fatalf(format string, args ...any) {
	v.failed = fmt.Sprintf(format, args...)
	panic(v)
}

// Claim: without PostgreSQL, a test fails with a message that names the variable for skipping it.
// With that variable set, the test is skipped.
func TestMissing_FailsUnlessAllowed(t *testing.T) {
	end := func() (v *verdict) {
		v = &verdict{}
		defer func() { _ = recover() }()
		Missing(v, ErrMissing)
		return v
	}
	t.Setenv(skipVariable, "")
	if v := end(); v.skipped != "" || !strings.Contains(v.failed, skipVariable+"=1") {
		t.Errorf("%+v", v)
	}
	t.Setenv(skipVariable, "1")
	if v := end(); v.skipped == "" || v.failed != "" {
		t.Errorf("%+v", v)
	}
}
