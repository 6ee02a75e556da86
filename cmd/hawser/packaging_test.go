// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/clustercmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

func packaged(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../deploy/packaging", file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Claim: all files that the packages take from the checkout exist.
func TestPackages_FilesExist(t *testing.T) {
	files := regexp.MustCompile(`\b(deploy|docs)/\S+`).FindAllString(packaged(t, "nfpm.yaml"), -1)
	if len(files) < 5 {
		t.Errorf("only %q found in nfpm.yaml", files)
	}
	for _, file := range files {
		if _, err := os.Stat(filepath.Join("../..", file)); err != nil {
			t.Error(err)
		}
	}
}

// Claim: the packages include the alert rules and the dashboard.
func TestPackages_HaveAlerts(t *testing.T) {
	for _, file := range []string{"hawser.rules.yaml", "hawser.dashboard.json"} {
		if !strings.Contains(packaged(t, "nfpm.yaml"), "  - src: deploy/hawser/files/"+file+"\n    dst: /usr/share/hawser/"+file+"\n") {
			t.Errorf("the package has no %s", file)
		}
	}
}

// Claim: the command line in the systemd unit is valid, and the package installs the file that the
// command line names.
func TestPackages_UnitFitsTheServer(t *testing.T) {
	start := regexp.MustCompile(`(?m)^ExecStart=/usr/bin/(hawser .*--config (\S+).*)$`).FindStringSubmatch(packaged(t, "hawser.service"))
	if start == nil {
		t.Fatal("the unit starts no hawser with a file of settings")
	}
	if _, err := normalizeArgs(newApp(&cmdutil.Env{}), strings.Fields(start[1]), cmdtest.NoEnv); err != nil {
		t.Errorf("%s: %v", start[1], err)
	}
	if !strings.Contains(packaged(t, "nfpm.yaml"), "dst: "+start[2]+"\n") {
		t.Errorf("the package has no %s", start[2])
	}
}

// Claim: every variable that a deployment sets is a setting of the server or of clients.
func TestDeployments_NameSettings(t *testing.T) {
	known := map[string]bool{"HAWSER_IMAGE": true, "HAWSER_SUPPORT_IMAGE": true, "HAWSER_ENDPOINTS": true}
	for flag := range servercmd.Settings {
		known[cmdutil.EnvVarName(servercmd.Command(&cmdutil.Env{}), flag)] = true
	}
	for flag := range cmdutil.GlobalEnvFlags {
		known[cmdutil.EnvVarName(clustercmd.StatusCommand(&cmdutil.Env{}), flag)] = true
	}
	for _, file := range []string{"compose.yaml", "agents.yaml", "hawser/values.yaml", "hawser/templates/nodes.yaml"} {
		variables := regexp.MustCompile(`\bHAWSER_[A-Z_]+`).FindAllString(packaged(t, "../"+file), -1)
		if len(variables) == 0 {
			t.Errorf("%s sets no variable", file)
		}
		for _, variable := range variables {
			if !known[variable] {
				t.Errorf("%s: %s sets nothing", file, variable)
			}
		}
	}
}

// Claim: systemd restarts a node only after the exit codes that a restart may fix.
func TestPackages_RestartsThatHelp(t *testing.T) {
	curable := []halt.Reason{halt.Log, halt.Stable, halt.Engine, halt.Hung}
	final := []string{fmt.Sprint(cmdutil.ExitUsage)}
	for reason := halt.Directory; reason.String() != fmt.Sprintf("reason %d", reason); reason++ {
		if !slices.Contains(curable, reason) {
			final = append(final, fmt.Sprint(reason.ExitCode()))
		}
	}
	if line := "\nRestartPreventExitStatus=" + strings.Join(final, " ") + "\n"; !strings.Contains(packaged(t, "hawser.service"), line) {
		t.Errorf("the unit has no line %q", line)
	}
}
