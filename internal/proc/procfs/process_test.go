// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package procfs

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"
)

// Claim: FindProcess and Processes report a process with its parent, arguments and environment. An
// exited process is reported as a zombie until it is reaped.
func TestFind(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has /proc")
	}
	child := exec.Command("sleep", "1000")
	child.Env = []string{"A=1", "B=x=y"}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	id := child.Process.Pid
	// Start returns before the kernel has set up the arguments and the environment of the new program.
	for deadline := time.Now().Add(time.Minute); len(Environ(id)) == 0 && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	p, found := FindProcess(id)
	if !found || p.ID != id || p.Parent != os.Getpid() || !p.Runs() || p.Started == "" {
		t.Errorf("%+v, %t", p, found)
	}
	if args := Arguments(id); !slices.Equal(args, []string{"sleep", "1000"}) {
		t.Errorf("arguments %q", args)
	}
	if env := Environ(id); len(env) != 2 || env["A"] != "1" || env["B"] != "x=y" {
		t.Errorf("environment %q", env)
	}
	isListed := false
	for p := range Processes() {
		isListed = isListed || p.ID == id
	}
	if !isListed {
		t.Error("it is not among all")
	}
	if err := child.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	for p.Runs() {
		if p, found = FindProcess(id); !found {
			t.Fatal("it is gone, and nobody has waited for it")
		}
	}
	_ = child.Wait() // it was killed
	if p, found := FindProcess(id); found && p.Parent == os.Getpid() {
		t.Errorf("it is still there: %+v", p)
	}
}

// Claim: a process name may contain any character, and a truncated line is rejected.
func TestParse(t *testing.T) {
	const after = " S 7 8 8 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 123456 1 1"
	p, ok := parse(9, "9 (a) Z 1 2 (b))"+after)
	if want := (Process{ID: 9, Parent: 7, Group: 8, State: "S", Started: "123456"}); !ok || p != want {
		t.Errorf("%+v, %t; want %+v", p, ok, want)
	}
	for _, stat := range []string{"", "9 (a)", "9 (a) S 7 8", "9 (a) S x 8 8 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 123456 1 1"} {
		if p, ok := parse(9, stat); ok {
			t.Errorf("%q is %+v", stat, p)
		}
	}
}
