// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an operator can rotate the certificates, their CA and the cluster secret on three running
// nodes without a failed save, even at followers. The gossip key changes with the secret. Each
// rotation uses a file that contains both the old and the new value.
func TestRotation_LosesNoCall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	want := func(args ...string) {
		t.Helper()
		if got := command(t, nil, args...); got.Code != cmdutil.ExitOK {
			t.Fatalf("%q: %s", args, got.Stderr)
		}
	}
	for _, sub := range []string{"old", "new"} { // each directory gets a CA, a node certificate and a client certificate
		if err := os.Mkdir(in(sub), 0o700); err != nil {
			t.Fatal(err)
		}
		by := []string{"--dir", in(sub), "--ca", in(sub + "/ca.pem"), "--ca-key", in(sub + "/ca-key.pem")}
		want("cert", "create-ca", "--dir", in(sub))
		want(append([]string{"cert", "create-node", "node"}, by...)...)
		want(append([]string{"cert", "create-client", "ci"}, by...)...)
	}
	read := func(names ...string) string {
		t.Helper()
		var all strings.Builder
		for _, name := range names {
			text, err := os.ReadFile(in(name))
			if err != nil {
				t.Fatal(err)
			}
			all.Write(text)
		}
		return all.String()
	}
	put := func(name, text string) {
		t.Helper()
		if err := errors.Join(os.WriteFile(in(name+".tmp"), []byte(text), 0o600), os.Rename(in(name+".tmp"), in(name))); err != nil {
			t.Fatal(err)
		}
	}
	put("ca", read("old/ca.pem"))
	put("node", read("old/node.pem", "old/node-key.pem"))
	put("client", read("old/ci.pem", "old/ci-key.pem"))
	plan, err := localcluster.PlanFree(dir, 3)
	if err != nil {
		t.Fatal(err)
	}
	f := cmdtest.StartClusterWith(t, dir, plan, nil, "--tls-cert", in("node"), "--tls-key", in("node"), "--tls-client-ca", in("ca"), "--tls-client-required")
	conns, saves := make([]*client.Client, len(plan)), make([]atomic.Int64, len(plan))
	ended, end := make(chan error, len(plan)), make(chan struct{})
	for i, node := range f.Endpoints() {
		conn, err := client.Dial(client.Config{
			Endpoints: []string{node}, OnlyEndpoints: true, Files: client.Files{CA: in("ca"), Certificate: in("client"), Key: in("client")},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		conns[i] = conn
		go func() {
			agent := conn.Agent(plan[i].Name)
			for {
				select {
				case <-end:
					ended <- nil
					return
				default:
				}
				if _, err := agent.Save(t.Context(), []byte(time.Now().String())); err != nil {
					ended <- fmt.Errorf("at node %d: %w", i+1, err)
					return
				}
				saves[i].Add(1)
			}
		}()
	}
	// reload makes all nodes reload their files, waits until each has logged that, and then waits
	// for further saves.
	output := map[string]int{}
	reload := func(text string) {
		t.Helper()
		output[text]++
		for i := range plan {
			if err := syscall.Kill(f.Process(i).PID(), syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
		}
		after := make([]int64, len(plan))
		for i := range plan {
			after[i] = saves[i].Load() + 10
		}
		for deadline := time.Now().Add(cmdtest.CommandTimeout); ; time.Sleep(20 * time.Millisecond) {
			done := true
			for i := range plan {
				done = done && saves[i].Load() >= after[i] && strings.Count(f.Process(i).Tail(1<<20), text) >= output[text]
			}
			select {
			case err := <-ended:
				t.Fatalf("a save failed: %v", err)
			default:
			}
			if done {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("not all nodes say %q, or save", text)
			}
		}
	}
	const certificate = "new clients get the new certificate"
	put("ca", read("old/ca.pem", "new/ca.pem"))
	reload(certificate)
	put("node", read("new/node.pem", "new/node-key.pem"))
	reload(certificate)
	put("client", read("new/ci.pem", "new/ci-key.pem"))
	put("ca", read("new/ca.pem"))
	reload(certificate) // closes the connections that use the old certificate
	first, next := read("secret"), peer.NewSecret()+"\n"
	put("secret", first+next)
	reload("has a second secret")
	put("secret", next)
	reload("the cluster secret has changed")
	close(end)
	for i := range plan {
		if err := <-ended; err != nil {
			t.Errorf("a save failed: %v", err)
		}
		t.Logf("%d saves at node %d", saves[i].Load(), i+1)
	}
	// Check that a node that restarts with only the new key can still gossip with the others.
	if err := errors.Join(f.Process(0).Kill(), f.Start(0)); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	for i, conn := range conns {
		for deadline := time.Now().Add(cmdtest.CommandTimeout); ; time.Sleep(20 * time.Millisecond) {
			status, err := conn.Cluster().Status(t.Context())
			if err == nil && !slices.ContainsFunc(status.Members, func(m client.Member) bool { return m.Liveness != client.LivenessAlive }) {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("node %d does not hear all others: %+v, %v", i+1, status.Members, err)
			}
		}
	}
}
