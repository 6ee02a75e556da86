// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/peer"
)

// Claim: what came by a pipe, as <(command) of a shell gives it, is not read again: the node
// would wait for ever for somebody who writes, also when it is told to stop.
func TestReloader_SkipsPipes(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	n := &Node{}
	s := &secret{node: n, path: pipe}
	s.current.Store(&peer.Secret{Value: []byte("x")})
	for _, r := range []reloader{s, &certificate{Certificate: &listener.Certificate{}, certFile: pipe, keyFile: pipe}} {
		if changed, err := r.reload(t.Context()); changed || err != nil {
			t.Errorf("%T: changed %v, %v", r, changed, err)
		}
	}
}
