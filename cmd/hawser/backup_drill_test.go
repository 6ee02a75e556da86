// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
)

// Claim: a drill restores the newest encrypted archive into a temporary cluster, leaves no files
// behind, and reports the outcome by exit code and metrics. The alert rules use these metrics.
func TestBackup_Drill(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	dir, temp := t.TempDir(), t.TempDir()
	key, metrics := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "hawser.prom")
	f.want(t, cmdutil.ExitOK, "", "secret", "generate", "-f", key)
	f.want(t, cmdutil.ExitOK, "a plan", "state", "save", "crew/planner")
	f.want(t, cmdutil.ExitOK, "", "agent", "fork", "crew/planner", "crew/fork")
	drill := func() result {
		env := []string{"HAWSER_BACKUP_TO=" + dir, "HAWSER_ENCRYPTION_KEY_FILE=" + key, "TMPDIR=" + temp}
		return execute(t, f.bin, "", env, "backup", "drill", "--textfile", metrics, "-o", "json")
	}
	told := func(line string) {
		t.Helper()
		text, err := os.ReadFile(metrics)
		if err != nil || !strings.Contains("\n"+string(text), "\n"+line+"\n") {
			t.Errorf("%v: the metrics lack %s:\n%s", err, line, text)
		}
	}
	if got := drill(); got.code != cmdutil.ExitFailure || !strings.Contains(got.stderr, "has no archive") {
		t.Errorf("without an archive: %+v", got)
	}
	told("hawser_backup_drill_success 0")

	f.want(t, cmdutil.ExitOK, "", "backup", "now", "--backup-to", dir, "--encryption-key-file", key)
	got := drill()
	if view := decode[snapshotcmd.DrillView](t, got.stdout); got.code != cmdutil.ExitOK || !view.OK || view.Agents != 2 || view.Versions != 2 || view.Seconds <= 0 {
		t.Errorf("%+v", got)
	}
	told("hawser_backup_drill_success 1")
	if left := cmdtest.FilesIn(t, temp); len(left) > 0 {
		t.Errorf("it leaves %q", left)
	}

	text, err := os.ReadFile(metrics)
	if err != nil {
		t.Fatal(err)
	}
	rules, err := os.ReadFile("../../deploy/packaging/prometheus/hawser.rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	asked := regexp.MustCompile(`\bhawser_backup_drill_\w+`).FindAllString(string(rules), -1)
	if len(asked) == 0 {
		t.Error("no alert asks for a drill")
	}
	for _, name := range slices.Compact(asked) {
		if !strings.Contains(string(text), "\n"+name+" ") {
			t.Errorf("an alert asks for %s, which a drill does not write", name)
		}
	}
}
