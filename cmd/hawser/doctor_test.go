// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/doctorcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: a dead node and a hung node are reported through an endpoint that knows them, and do not
// delay the report of the third node. If no node responds, the exit code differs.
func TestDoctor_DeadAndHungNodes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	ids := []string{c.Node(0).ID(), c.Node(1).ID(), c.Node(2).ID()}
	doctor := func(args ...string) (result, doctorcmd.ReportView) {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0)}, args...)...)
		return got, decode[doctorcmd.ReportView](t, got.stdout)
	}
	var got result
	var e doctorcmd.ReportView
	c.Eventually("the doctor finds nothing wrong", func() error {
		if got, e = doctor(); got.code != cmdutil.ExitOK || len(e.Nodes) != 3 || !slices.Equal(findingNames(e.Findings), []string{"voters-together"}) {
			return errors.New(got.stdout)
		}
		return nil
	})

	c.Kill(1)
	c.Freeze(2)
	c.Eventually("the doctor names both, and the third answers", func() error {
		got, e = doctor()
		if got.code != cmdutil.ExitFailure || len(e.Nodes) != 3 || !slices.Contains(findingNames(e.Findings), "majority-lost") {
			return errors.New(got.stdout)
		}
		for i, id := range ids {
			told := slices.ContainsFunc(e.Findings, func(d doctorcmd.Finding) bool {
				return (d.Name == "no-answer" || d.Name == "member-silent") && d.About == id && len(d.Do) > 0 && d.Follows != ""
			})
			if told != (i > 0) {
				return errors.New(got.stdout)
			}
		}
		return nil
	})

	c.Kill(0)
	if got, _ = doctor(); got.code != cmdutil.ExitUnavailable || strings.Contains(got.stdout, "Clients use") {
		t.Errorf("no node answers: code %d, %s", got.code, got.stdout)
	}
}

// Claim: after all nodes were killed and two have restarted, the doctor names the third voter, although no
// node knows its client address. The status of a node names it too.
func TestDoctor_VoterDownAfterRestart(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3)
	down := c.Node(2).ID()
	for i := range 3 {
		c.Kill(i)
	}
	c.StartNode(0)
	c.StartNode(1)
	c.AwaitReady(0)
	c.AwaitReady(1)
	got := command(t, nil, "doctor", "--endpoints", c.Endpoint(0), "--patience", "30s")
	if got.code != cmdutil.ExitFailure || !strings.HasPrefix(got.stdout, "2 of 3 nodes answer") || !strings.Contains(got.stdout, "("+down+")") {
		t.Errorf("code %d: %s", got.code, got.stdout)
	}
	if got = command(t, nil, "cluster", "status", "--endpoints", c.Endpoint(0)); !strings.Contains(got.stdout, "note: "+down+" did not report its status") {
		t.Errorf("status: %s", got.stdout)
	}
}

// Claim: an invalid --backup-every is a usage error.
func TestDoctor_InvalidBackupInterval(t *testing.T) {
	want(t, cmdutil.ExitUsage, "not a duration", "doctor", "--"+cmdutil.FlagBackupEvery, "often")
}

// Claim: encrypted archives are found with their key. Without the key, the doctor names the key
// that it needs, and reports no old backup.
func TestDoctor_EncryptedBackups(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	dir, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	for _, args := range [][]string{
		{"secret", "generate", "-f", key},
		{"snapshot", "save", filepath.Join(dir, "now.hawser"), "--all-namespaces", "--endpoints", c.Endpoint(0), "--encryption-key-file", key},
	} {
		if got := command(t, nil, args...); got.code != cmdutil.ExitOK {
			t.Fatal(got.stderr)
		}
	}
	for _, test := range []struct {
		args   []string
		locked bool
	}{{nil, true}, {[]string{"--encryption-key-file", key}, false}} {
		got := command(t, nil, append([]string{"doctor", "-o", "json", "--endpoints", c.Endpoint(0), "--backups", dir}, test.args...)...)
		e := decode[doctorcmd.ReportView](t, got.stdout)
		// On a busy machine, the list may also contain agent checks that timed out.
		locked := slices.ContainsFunc(e.NotExamined, func(what string) bool { return strings.Contains(what, "--encryption-key-file") })
		if slices.Contains(findingNames(e.Findings), "backup-old") || locked != test.locked {
			t.Errorf("%v: found %v, not examined: %q", test.args, findingNames(e.Findings), e.NotExamined)
		}
	}
}

// Claim: a missing local file is not blamed on the nodes.
func TestDoctor_OwnFaults(t *testing.T) {
	got := command(t, nil, "doctor", "--endpoints", "127.0.0.1:1", "--token-file", filepath.Join(t.TempDir(), "none"))
	if got.code == cmdutil.ExitOK || got.code == cmdutil.ExitUnavailable || got.stdout != "" || !strings.Contains(got.stderr, "none: no such file") {
		t.Errorf("%+v", got)
	}
}

// findingNames returns each finding as "name" or "name about".
func findingNames(findings []doctorcmd.Finding) []string {
	names := make([]string, len(findings))
	for i, d := range findings {
		names[i] = strings.TrimSpace(d.Name + " " + d.About)
	}
	return names
}
