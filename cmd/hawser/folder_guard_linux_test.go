// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: after files are replaced under a running node, a connected client's save is not
// acknowledged. The folder is refused, but not as damaged, until it is deleted and copied again.
func TestFolder_ReplacedUnderItsNode(t *testing.T) {
	t.Parallel()
	for _, script := range []string{
		`cp -a copy/. f`,
		`cp copy/data/wal/*.wal f/data/wal`,
		`cp -a --remove-destination copy/data/wal f/data`,
		`mv f/data/state aside; cp -a copy/data/state f/data`,
		`mv f/data aside; cp -a copy/data f`,
	} {
		f := newTestFolder(t, "f")
		shell := func(script string) { shellIn(t, filepath.Dir(f.path), nil, script) }
		f.hawser("monday", "state", "save", "x")
		f.kill()
		shell(`cp -a f copy; rm copy/owner copy/address`) // as after a normal exit
		node := f.attach()
		conn, err := client.Dial(client.Config{Endpoints: []string{node.Endpoint}, OnlyEndpoints: true, Token: node.Token})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Agent("x").Save(t.Context(), []byte("tuesday"), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		shell(script)
		saved := make(chan error, 1)
		go func() {
			_, err := conn.Agent("x").Save(t.Context(), []byte("wednesday"), client.Overwrite())
			saved <- err
		}()
		awaitFolderExit(t, node.PID)
		if _ = conn.Close(); <-saved == nil {
			t.Errorf("%s: a save was acknowledged", script)
		}
		if got := cmdtest.Execute(t, f.bin, "", nil, "agent", "list", "--endpoints", f.url); !strings.Contains(got.Stderr, "were replaced while its node was running") {
			t.Errorf("%s: %+v", script, got)
		}
		shell(`rm -r f; cp -a copy f`)
		if got := f.hawser("", "state", "restore", "x"); got != "monday" {
			t.Errorf("%s: the new copy has %q", script, got)
		}
		f.kill()
	}
}

// Claim: a program that sees a folder's files but not its locks is refused, and the node continues.
func TestFolder_LocksAreNotShared(t *testing.T) {
	t.Parallel()
	f, view := newTestFolder(t, "f"), newTestFolder(t, "view")
	shellIn(t, "", []string{"F=" + f.path}, `mkdir "$F"; touch "$F/._.DS_Store"`)
	node := f.attach()
	shellIn(t, "", []string{"F=" + f.path, "V=" + view.path}, `mkdir "$V"; cd "$F"; ln owner token address "$V"; cp hawser-folder "$V"`)
	if got := cmdtest.Execute(t, f.bin, "", nil, "agent", "list", "--endpoints", view.url); !strings.Contains(got.Stderr, "does not share file locks") {
		t.Errorf("the second program: %+v", got)
	}
	shellIn(t, view.path, nil, `test -e address`)
	if f.hawser("monday", "state", "save", "x"); f.attach().PID != node.PID {
		t.Error("the node was restarted")
	}
}
