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

// Claim: a setting from a pipe, such as a shell's <(command), is not read again. The node would
// otherwise wait forever for a writer, even during shutdown.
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
