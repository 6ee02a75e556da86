// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: a literal name takes precedence over a full name, a live command never changes its namespace, and a
// delete takes its name literally.
func TestFullNames_KeepLiteralMeaning(t *testing.T) {
	t.Parallel()
	env := map[string]string{"HAWSER_ENDPOINTS": hawsertest.StartCluster(t, 1).Endpoint(0), "HAWSER_TIMEOUT": "1m"}
	file := filepath.Join(t.TempDir(), "all.hawser")
	for _, c := range []struct {
		line, stdin, output string
		code                int
	}{
		{line: "state save a", stdin: "short"},
		{line: "state save a --namespace crew", stdin: "foreign"},
		{line: "agent delete default/a", code: cmdutil.ExitNotFound},
		{line: "state get default/a", output: "short"},
		{line: "agent list default/ -o json", output: "[]"},
		{line: "state get crew/a", output: "add --namespace crew", code: cmdutil.ExitNotFound},
		{line: "txn list --agent crew/a", output: "add --namespace crew"},
		{line: "state get crew/a --namespace crew --stale", output: "foreign"},
		{line: "state save default/a", stdin: "literal"},
		{line: "state get default/a", output: "literal"},
		{line: "cut create before a"},
		{line: "cut show default/before", output: "before"},
		{line: "agent fork crew/a b --namespace crew", output: "of crew/b is crew/a@"},
		{line: "snapshot save --all-namespaces " + file},
		{line: "snapshot restore " + file + " --namespace crew --agent crew/a --as crew/copy"},
		{line: "state get copy --namespace crew", output: "foreign"},
		{line: "snapshot restore " + file + " --agent default/a --as copy"},
		{line: "state get copy", output: "literal"},
		{line: "snapshot cut show " + file + " default/before", output: "before"},
		{line: "snapshot state get " + file + " default/a", output: "literalhawser: the name is ambiguous"},
	} {
		got := commandReading(t, c.stdin, env, strings.Fields(c.line)...)
		if got.Code != c.code || !strings.Contains(got.Stdout+got.Stderr, c.output) {
			t.Fatalf("%s: got %+v, want code %d and %q", c.line, got, c.code, c.output)
		}
	}
}
