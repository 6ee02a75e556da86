// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package eino_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/sdk/eino"
)

// Claim: Get returns the last checkpoint set under exactly that id, whatever its characters, until
// it is deleted. A deleted id can be reused.
func TestStore_KeepsCheckpoints(t *testing.T) {
	ctx := t.Context()
	store := eino.Store{Client: hawsertest.Start(t)}
	ids := []string{"order-7", "a/b", "a%2Fb", "a b", ".", "..", "%2E", "订单", "\xff", "\x00", strings.Repeat("x", 500)}
	ids = append(ids, "ends in a space ", strings.Repeat("订单", 50), strings.Repeat("订单", 51))
	want := func(id, checkpoint string, exists bool) {
		t.Helper()
		if got, found, err := store.Get(ctx, id); string(got) != checkpoint || found != exists || err != nil {
			t.Errorf("Get(%q) = %q, %v, %v, want %q, %v", id, got, found, err, checkpoint, exists)
		}
	}
	for _, id := range ids {
		want(id, "", false)
		for _, checkpoint := range []string{"first of " + id, "second of " + id} {
			if err := store.Set(ctx, id, []byte(checkpoint)); err != nil {
				t.Errorf("Set(%q): %v", id, err)
			}
		}
	}
	for _, id := range ids {
		want(id, "second of "+id, true)
		for range 2 { // deleting a missing checkpoint succeeds too
			if err := store.Delete(ctx, id); err != nil {
				t.Errorf("Delete(%q): %v", id, err)
			}
		}
		want(id, "", false)
	}
	if err := store.Set(ctx, ids[0], nil); err != nil {
		t.Error(err)
	}
	want(ids[0], "", true)
}

// Claim: a checkpoint is saved as a delta, even by a process that has only read the previous one.
func TestStore_SavesDifferences(t *testing.T) {
	ctx := t.Context()
	cluster := hawsertest.StartCluster(t, 1)
	checkpoint := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(checkpoint) // documented never to fail
	for i := range 3 {
		c, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}})
		if err != nil {
			t.Fatal(err)
		}
		store := eino.Store{Client: c, Prefix: "graphs"}
		if got, found, err := store.Get(ctx, "long"); err != nil || found != (i > 0) || found && !bytes.Equal(got, checkpoint) {
			t.Fatalf("process %d got %d bytes, %v, %v", i, len(got), found, err)
		}
		checkpoint = append(checkpoint, "one more message"...)
		if err := store.Set(ctx, "long", checkpoint); err != nil {
			t.Fatal(err)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
	var stored []int64
	for v, err := range cluster.Client().Agent("graphs/long").Versions(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		stored = append(stored, v.StoredSize)
	}
	if len(stored) != 3 || slices.Max(stored[:2]) > 1000 || stored[2] < 100_000 {
		t.Errorf("the versions take %v bytes, newest first, want two small ones after a whole one", stored)
	}
}

// Claim: reading, changing or deleting a forked checkpoint does not affect the original, even after
// an undelete.
func TestStore_ForkIsIndependent(t *testing.T) {
	ctx, c := t.Context(), hawsertest.Start(t)
	store := eino.Store{Client: c}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(id, checkpoint string) {
		t.Helper()
		if got, _, err := store.Get(ctx, id); string(got) != checkpoint || err != nil {
			t.Errorf("Get(%q) = %q, %v, want %q", id, got, err, checkpoint)
		}
	}
	must(store.Set(ctx, "real", []byte("first")))
	_, err := c.Agent("eino/real").Fork(ctx, "eino/trial")
	must(err)
	want("trial", "first")
	must(store.Set(ctx, "trial", []byte("second")))
	must(store.Delete(ctx, "trial"))
	want("trial", "")
	_, err = c.Agent("eino/trial").Undelete(ctx)
	must(err)
	want("trial", "second")
	must(store.Delete(ctx, "trial"))
	want("real", "first")
}

// Claim: an error includes advice, and matches Hawser's error codes.
func TestStore_Errors(t *testing.T) {
	ctx := t.Context()
	cluster := hawsertest.StartCluster(t, 1)
	c, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		store eino.Store
		id    string
		want  string
	}{
		{eino.Store{}, "x", "set it to the result of client.Dial"},
		{eino.Store{Client: c}, "", "compose.WithCheckPointID"},
		{eino.Store{Client: c, Prefix: strings.Repeat("x", 600)}, "x", "512 bytes"},
		{eino.Store{Client: c}, "x", "is closed"},
	} {
		_, _, getErr := test.store.Get(ctx, test.id)
		for method, err := range map[string]error{"Get": getErr, "Set": test.store.Set(ctx, test.id, nil), "Delete": test.store.Delete(ctx, test.id)} {
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s(%.10q) = %v, want %q in it", method, test.id, err, test.want)
			}
		}
	}
}

// Claim: a graph that was interrupted in one process continues in the next one, which does not
// ask the model again.
func TestExample_SecondProcessContinues(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1)
	program := filepath.Join(t.TempDir(), "example")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "./example").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const asks, pays = "The model reads the ticket.\nRefund the customer? Run this again to approve.\n", "40 euros are on their way back.\n"
	for i, want := range []string{asks, pays, asks} { // the third run starts a new ticket
		cmd := exec.CommandContext(t.Context(), program)
		cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+cluster.Endpoint(0))
		cmd.Stderr = os.Stderr
		if out, err := cmd.Output(); string(out) != want || err != nil {
			t.Errorf("process %d printed %q, %v, want %q", i+1, out, err, want)
		}
	}
}
