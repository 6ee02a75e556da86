// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/devcmd"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// writer is a command for "hawser agent run" that saves in a loop.
const writer = `while :; do date +%N | "$0" state save "${HAWSER_AGENT#*/}" --overwrite >&2; sleep 0.1; done`

// runWriter runs a writer for an agent until the test ends, and waits until it has saved.
func runWriter(t *testing.T, f *cmdtest.Cluster, name string) {
	t.Helper()
	p, err := localcluster.Start(localcluster.Command{
		Path: f.Bin, Args: []string{"agent", "run", name, "--ttl", "1s", "--restart", "always", "--", "sh", "-c", writer, f.Bin},
		Env: append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ",")), Log: filepath.Join(t.TempDir(), "log"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s: %s", name, p.Tail(2000))
		}
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		<-p.Done()
	})
	for deadline := time.Now().Add(cmdtest.CommandTimeout); f.Hawser(t, "", "state", "show", name).Code != cmdutil.ExitOK; {
		if time.Now().After(deadline) {
			t.Fatalf("%s saves nothing: %s", name, p.Tail(2000))
		}
	}
}

// Claim: a drill kills and freezes the commands under "hawser agent run" that own agents below the
// prefix, and reports that the agents resumed. It signals no other process, and none without
// confirmation.
func TestDrill_StrikesTheCrewAlone(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	runWriter(t, f, "crew/a")
	runWriter(t, f, "other/b")
	others := commandsOf(t, f, "other")
	// Start a process that resembles the command of an agent, but is not named with --pid.
	bystander := exec.Command("sleep", "1000")
	bystander.Env = []string{cmdutil.EnvAgent + "=default/crew/a", cmdutil.EnvInstance + "=" + ownerOfAgent(t, f, "crew/a")}
	if err := bystander.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = bystander.Wait() }()
	defer func() { _ = bystander.Process.Kill() }()

	before := commandsOf(t, f, "crew")
	if got := f.Want(t, cmdutil.ExitFailure, "no\n", "drill", "crew", "--kill"); !strings.Contains(got.Stderr, "crew/a") || commandsOf(t, f, "crew") != before {
		t.Errorf("without a yes: %s", got.Stderr)
	}
	wounds := cmdtest.Decode[[]devcmd.FaultView](t, f.Want(t, cmdutil.ExitOK, "", "drill", "crew", "--kill", "--freeze", "--for", "500ms", "--yes", "-o", "json").Stdout)
	if len(wounds) != 2 || wounds[0].Fault != "killed" || wounds[1].Fault != "frozen" {
		t.Fatalf("%+v", wounds)
	}
	for _, w := range wounds {
		if w.Agent != "crew/a" || !w.WentOn {
			t.Errorf("%+v", w)
		}
	}
	if commandsOf(t, f, "crew") == before || commandsOf(t, f, "other") != others {
		t.Errorf("the wrong commands run: %s, %s", commandsOf(t, f, "crew"), commandsOf(t, f, "other"))
	}
	if p, _ := procfs.FindProcess(bystander.Process.Pid); p.State != "S" {
		t.Errorf("the bystander is in state %q", p.State)
	}
}

// Claim: frozen processes resume when the drill is interrupted.
func TestDrill_Interrupted(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	runWriter(t, f, "crew/a")
	p, err := localcluster.Start(localcluster.Command{
		Path: f.Bin, Args: []string{"drill", "crew", "--freeze", "--for", "10m", "--yes"}, Log: filepath.Join(t.TempDir(), "log"),
		Env: append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ",")),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Kill() }()
	waitLog(t, p, "is frozen")
	if err := p.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code := waitExit(t, p); code == cmdutil.ExitOK {
		t.Errorf("exit code %d: %s", code, p.Tail(2000))
	}
	for found := range procfs.Processes() { // check only this cluster's processes, because other tests also freeze processes
		if procfs.Environ(found.ID)["HAWSER_ENDPOINTS"] == strings.Join(f.Endpoints(), ",") && found.State == "T" {
			t.Errorf("process %d is still frozen: %s", found.ID, strings.Join(procfs.Arguments(found.ID), " "))
		}
	}
}

// ownerOfAgent returns the instance that owns an agent.
func ownerOfAgent(t *testing.T, f *cmdtest.Cluster, name string) string {
	t.Helper()
	holdings := cmdtest.Decode[[]cmdutil.HoldingView](t, f.Want(t, cmdutil.ExitOK, "", "agent", "claims", name, "-o", "json").Stdout)
	if len(holdings) != 1 || len(holdings[0].Holders) != 1 {
		t.Fatalf("claims of %s: %+v", name, holdings)
	}
	return holdings[0].Holders[0].Instance
}

// commandsOf names the processes that a drill finds below a prefix.
func commandsOf(t *testing.T, f *cmdtest.Cluster, prefix string) string {
	t.Helper()
	table, _, _ := strings.Cut(f.Hawser(t, "", "drill", prefix, "--kill").Stderr, "Each process")
	return table
}
