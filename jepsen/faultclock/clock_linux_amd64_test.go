// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultclock

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// TestMain makes a child process of the test print the time repeatedly.
func TestMain(m *testing.M) {
	if os.Getenv("CLOCK_CHILD") == "" {
		os.Exit(m.Run())
	}
	for begin := time.Now(); time.Since(begin) < time.Minute; time.Sleep(5 * time.Millisecond) {
		fmt.Println(time.Now().Unix(), time.Since(begin).Milliseconds())
	}
}

// Claim: Set changes the child's wall clock and can change it back. The child's monotonic clock and
// the parent's clock are unaffected.
func TestClock_OfAChild(t *testing.T) {
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), "CLOCK_CHILD=1")
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = child.Process.Kill()
		_ = child.Wait()
	}()
	lines := bufio.NewScanner(out)
	last := int64(0)
	// differs waits until the child's clock differs from this process's clock by want.
	differs := func(want time.Duration) {
		t.Helper()
		for deadline := time.Now().Add(30 * time.Second); lines.Scan(); {
			var wall, monotonic int64
			if _, err := fmt.Sscan(lines.Text(), &wall, &monotonic); err != nil {
				t.Fatal(err)
			}
			if monotonic < last || monotonic > last+1000 {
				t.Errorf("the monotonic clock went from %d ms to %d ms", last, monotonic)
			}
			last = monotonic
			is := time.Until(time.Unix(wall, 0))
			if (is - want).Abs() < 2*time.Second {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("it differs by %s, wanted %s", is, want)
			}
		}
	}
	differs(0)
	c, err := Attach(child.Process.Pid)
	if err != nil {
		t.Skipf("SKIPPED: the clock of a process cannot be set here: %v", err)
	}
	differs(0)
	for _, offset := range []time.Duration{time.Hour, -24 * time.Hour, 10 * 365 * 24 * time.Hour, 0} {
		if err := c.Set(offset); err != nil {
			t.Fatal(err)
		}
		differs(offset)
	}
}
