// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"testing"
	"time"
)

func boot(id uint64) option { return func(n *node, _ *Config) { n.boot = id } }

// ended waits until a liveness connection closes.
func ended(t *testing.T, l *LivenessConn) {
	t.Helper()
	select {
	case <-l.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("the line is still open")
	}
}

// Claim: a liveness connection identifies the remote process and closes as soon as that process
// exits. The next dial is refused, and a restarted process has a different boot ID.
func TestLivenessConn_EndsWithRemoteProcess(t *testing.T) {
	a, b := start(t, "a"), start(t, "b", boot(1))
	a.knows(b)
	l, err := a.DialLiveness(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	select {
	case <-l.Done():
		t.Fatal("the line ended by itself")
	case <-time.After(50 * time.Millisecond):
	}
	if l.BootID() != 1 {
		t.Errorf("boot id %d", l.BootID())
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	ended(t, l)
	if _, err := a.DialLiveness(t.Context(), "b"); !Refused(err) {
		t.Errorf("dial where nobody listens: %v", err)
	}
	again := start(t, "b", boot(2))
	a.knows(again)
	back, err := a.DialLiveness(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	if back.BootID() != 2 {
		t.Errorf("boot id %d", back.BootID())
	}
	back.Close()
	back.Close()
	ended(t, back)
}

// Claim: a liveness connection closes when either port closes, when Drop is called, and when data
// is sent on it. Refused reports false for all of the resulting errors.
func TestLivenessConn_Ends(t *testing.T) {
	for name, end := range map[string]func(a, b *node, l *LivenessConn){
		"own port":   func(a, _ *node, _ *LivenessConn) { _ = a.Close() },
		"drop here":  func(a, _ *node, _ *LivenessConn) { a.Drop("b") },
		"drop there": func(_, b *node, _ *LivenessConn) { b.Drop("a") },
		"speaks":     func(_, _ *node, l *LivenessConn) { _, _ = l.conn.Write([]byte("x")) },
	} {
		t.Run(name, func(t *testing.T) {
			a, b := start(t, "a"), start(t, "b")
			a.knows(b)
			l, err := a.DialLiveness(t.Context(), "b")
			if err != nil {
				t.Fatal(err)
			}
			end(a, b, l)
			ended(t, l)
			l.Close()
		})
	}
	a := start(t, "a")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := a.DialLiveness(ctx, "nowhere"); err == nil || Refused(err) {
		t.Errorf("a node without an address: %v", err)
	}
}

// Claim: a node of another cluster, or of none, cannot open a liveness connection.
func TestLivenessConn_RejectsForeignNodes(t *testing.T) {
	b := start(t, "b")
	for _, id := range [][16]byte{{0xee}, {}} {
		a := start(t, "a", cluster(id))
		a.knows(b)
		if _, err := a.dial(t.Context(), dialParams{addr: b.address, want: "b", ours: a.identity(), kind: kindLiveness}); !errors.Is(err, ErrWrongCluster) {
			t.Errorf("cluster %x: %v", id, err)
		}
	}
}

// Claim: liveness connections cannot fill a port, because the oldest is dropped.
func TestLivenessConn_Bounded(t *testing.T) {
	a, b := start(t, "a"), start(t, "b")
	a.knows(b)
	lines := make([]*LivenessConn, maxLivenessConns+1)
	for i := range lines {
		l, err := a.DialLiveness(t.Context(), "b")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		lines[i] = l
		// Wait until b has registered each connection, because that happens after the dial returns
		// and determines the eviction order.
		heldBy(t, b, min(i+1, maxLivenessConns))
	}
	ended(t, lines[0])
	select {
	case <-lines[1].Done():
		t.Error("the second line ended too")
	case <-time.After(20 * time.Millisecond):
	}
	heldBy(t, b, maxLivenessConns)
}

// heldBy waits until a node holds n inbound liveness connections.
func heldBy(t *testing.T, b *node, n int) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Microsecond) {
		b.Port.mu.Lock()
		held := len(b.held)
		b.Port.mu.Unlock()
		switch {
		case held == n:
			return
		case time.Now().After(deadline):
			t.Fatalf("%d lines held, %d expected", held, n)
		}
	}
}
