// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// slowLink returns the address of a proxy to node that carries rate bytes per second in each
// direction.
func slowLink(t *testing.T, node string, rate int) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	carry := func(to, from net.Conn) {
		defer func() { _, _ = to.Close(), from.Close() }()
		for buffer := make([]byte, 32<<10); ; {
			n, err := from.Read(buffer)
			if _, failed := to.Write(buffer[:n]); err != nil || failed != nil {
				return
			}
			time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
		}
	}
	var carrying sync.WaitGroup
	carrying.Go(func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			far, err := net.Dial("tcp", node)
			if err != nil {
				_ = near.Close()
				continue
			}
			carrying.Go(func() { carry(far, near) })
			carrying.Go(func() { carry(near, far) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		carrying.Wait()
	})
	return l.Addr().String()
}

// Claim: a state is saved, restored and archived over a link that needs longer than the default
// timeout, and an explicit --timeout is enforced. Method: 8 MB at 500 KB/s, to one node.
func TestOperator_SlowLine(t *testing.T) {
	testutil.Long(t)
	f := cmdtest.StartCluster(t, 1)
	state := randomState(1, 8_000_000)
	f.Want(t, cmdutil.ExitOK, state, "state", "save", "there", "--timeout", "2m")
	line := slowLink(t, f.Endpoints()[0], 500_000) + "," + slowLink(t, f.Endpoints()[0], 500_000) // gives the client a second endpoint to fail over to
	over := func(stdin string, args ...string) cmdtest.Result {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), append([]string{"hawser", "--endpoints", line}, args...), strings.NewReader(stdin), &stdout, &stderr, cmdtest.NoEnv)
		return cmdtest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
	}
	var commands sync.WaitGroup
	commands.Go(func() {
		if got := over(state, "state", "save", "new"); got.Code != cmdutil.ExitOK {
			t.Errorf("save: %s", got.Stderr)
		}
	})
	commands.Go(func() {
		if got := over("", "state", "restore", "there"); got.Stdout != state {
			t.Errorf("restored %d bytes: %s", len(got.Stdout), got.Stderr)
		}
	})
	commands.Go(func() {
		if got := over("", "snapshot", "save", filepath.Join(t.TempDir(), "all.hawser"), "--prefix", "there"); got.Code != cmdutil.ExitOK {
			t.Errorf("snapshot: %s", got.Stderr)
		}
	})
	if got := over(state, "state", "save", "late", "--timeout", "2s"); got.Code == cmdutil.ExitOK {
		t.Error("a save outlasted its --timeout")
	}
	commands.Wait()
}
