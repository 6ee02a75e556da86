// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package recovery

import (
	"os"
	"testing"
)

// Claim: a supervisor is identified by its PID and start time, because the PID may have been
// reused.
func TestSupervisorID_HasDied(t *testing.T) {
	me, ok := parseSupervisorID(ownSupervisorID("c1"))
	if !ok || me.cluster != "c1" || me.id != os.Getpid() || me.hasDied() {
		t.Fatalf("this process is %+v, %t", me, ok)
	}
	reused := me
	reused.started += "0"
	gone := me
	gone.id = 1 << 30
	if !reused.hasDied() || !gone.hasDied() {
		t.Errorf("another process of the same id: %t, none: %t; want both dead", reused.hasDied(), gone.hasDied())
	}
	for _, text := range []string{"", "c/1/2", "c/1/x/3", "c/1/2/3/4"} {
		if g, ok := parseSupervisorID(text); ok {
			t.Errorf("%q is %+v", text, g)
		}
	}
}
