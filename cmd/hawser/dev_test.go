// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a shell parses a quoted word back to the original.
func TestShellQuote(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("no shell: ", err)
	}
	for _, word := range []string{"plain-1.0:7420,x", "", "two words", "it's", "$(reboot) `ls` \\ \"x\" ;&|<>*?~#", "größe"} {
		out, err := exec.CommandContext(t.Context(), shell, "-c", "printf %s "+config.ShellQuote(word)).Output()
		if err != nil || string(out) != word {
			t.Errorf("%q came back as %q, %v", word, out, err)
		}
	}
	if got := config.ShellQuote("127.0.0.1:7420"); got != "127.0.0.1:7420" {
		t.Errorf("quoted without need: %s", got)
	}
}

// Claim: if a port is taken, dev starts nothing and names the port.
func TestDev_PortTaken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	if port > 65535-localcluster.MaxPlanned*10-60 {
		t.Skipf("port %d leaves no room above it", port)
	}
	got := command(t, nil, "dev", "--base-port", strconv.Itoa(port), "--data-dir", t.TempDir())
	if got.Code != cmdutil.ExitFailure || !strings.Contains(got.Stderr, l.Addr().String()) || !strings.Contains(got.Stderr, "--base-port") {
		t.Errorf("%+v", got)
	}
}

// Claim: dev rejects a directory with a cluster of a different size, and suggests the right flag.
func TestDev_OtherNumberOfNodes(t *testing.T) {
	dir := t.TempDir()
	for _, n := range []string{"n1", "n2", "n3"} {
		if err := os.MkdirAll(filepath.Join(dir, n), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, n, "node.json"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := command(t, nil, "dev", "--nodes", "1", "--data-dir", dir)
	if got.Code != cmdutil.ExitFailure || !strings.Contains(got.Stderr, "contains a cluster of size 3") || !strings.Contains(got.Stderr, "--nodes 3") {
		t.Errorf("%+v", got)
	}
}

// Claim: dev rejects --test-clock with several nodes or a data directory, and creates nothing.
func TestDev_TestClockNeedsOneTemporaryNode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "kept")
	for _, args := range [][]string{{"--nodes", "3"}, {"--data-dir", dir}} {
		got := command(t, nil, append([]string{"dev", "--test-clock"}, args...)...)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "one temporary node") {
			t.Errorf("%v: %+v", args, got)
		}
	}
	if _, err := os.Stat(dir); err == nil {
		t.Errorf("%s was created", dir)
	}
}

// Claim: neither the environment nor a configuration file can give a server a test clock.
func TestServer_TestClockIsNoSetting(t *testing.T) {
	args := []string{"server", "--check", "--name", "n1", "--data-dir", t.TempDir(), "--bootstrap-expect", "3"} // a test clock would reject three nodes
	if got := command(t, map[string]string{"HAWSER_TEST_CLOCK": "true"}, args...); strings.Contains(got.Stderr, "test clock") {
		t.Errorf("%+v", got)
	}
	if got := command(t, nil, append(args, "--test-clock")...); !strings.Contains(got.Stderr, "test clock") {
		t.Errorf("%+v", got)
	}
	if got := command(t, nil, append(args, "--config", configFile(t, "test-clock: true\n"))...); !strings.Contains(got.Stderr, "test-clock is not a setting") {
		t.Errorf("%+v", got)
	}
}

// bases counts the calls of freeBase, so that each call tries different ports.
var bases atomic.Int64

// freeBase returns a base port for which all ports of a plan are free. Each test gets a different
// one.
func freeBase(t *testing.T, nodes int) int {
	t.Helper()
	const first, count = 30000, 25 // above the range of ports that package freeport hands out
	for range count {
		base := first + 100*((os.Getpid()+int(bases.Add(1)))%count)
		plan, err := localcluster.Plan("", nodes, base)
		if err != nil {
			t.Fatal(err)
		}
		if localcluster.CheckFree(plan) == nil {
			return base
		}
	}
	t.Skip("no range of free ports from 30000 to 32500")
	return 0
}

// devProcess starts "hawser dev" and waits until it reports that it is ready.
func devProcess(t *testing.T, tmp string, args ...string) *localcluster.Process {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := localcluster.Start(localcluster.Command{
		Path: cmdtest.Program(t), Args: append([]string{"dev"}, args...), Log: log, Env: append(os.Environ(), "TMPDIR="+tmp),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() }) // its nodes exit when their stdin closes
	waitLog(t, p, "Ctrl-C stops the cluster.")
	return p
}

var (
	pastedEndpoints = regexp.MustCompile(`export HAWSER_ENDPOINTS=(\S+)`)
	nodeRow         = regexp.MustCompile(`(?m)^(n\d)\s.*\s(\d+)\s+\S+\.log\s*$`)
)

// nodePIDs returns the process ids in the table that dev printed.
func nodePIDs(t *testing.T, output string) []int {
	t.Helper()
	var pids []int
	for _, row := range nodeRow.FindAllStringSubmatch(output, -1) {
		pid, err := strconv.Atoi(row[2])
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, pid)
	}
	return pids
}

// waitGone waits until none of the processes is running. They are not children of the test, so only
// init can reap them.
func waitGone(t *testing.T, pids []int) {
	t.Helper()
	deadline := time.Now().Add(cmdtest.CommandTimeout)
	for _, pid := range pids {
		for processRuns(pid) {
			if time.Now().After(deadline) {
				t.Fatalf("process %d still runs", pid)
			}
			runtime.Gosched()
		}
	}
}

func processRuns(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil || p.Signal(syscall.Signal(0)) != nil {
		return false
	}
	status, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || !strings.Contains(string(status), ") Z ")
}

// Claim: the commands that dev prints work when pasted into a shell. A killed node is reported, and
// the others keep running. An interrupt stops all nodes, exits with code 0, and removes the
// temporary directory.
func TestDev_PastedCommandsAndInterrupt(t *testing.T) {
	t.Parallel()
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("no shell: ", err)
	}
	tmp := t.TempDir()
	base := freeBase(t, 3)
	p := devProcess(t, tmp, "--nodes", "3", "--base-port", strconv.Itoa(base))
	output := p.Tail(1 << 16)
	if !strings.Contains(output, "The data is deleted") {
		t.Errorf("dev does not say that nothing is kept:\n%s", output)
	}
	if urls := fmt.Sprintf("HAWSER_URL=http://127.0.0.1:%d,http://127.0.0.1:%d,http://127.0.0.1:%d\n", base+60, base+70, base+80); !strings.Contains(output, urls) {
		t.Errorf("dev does not print %s:\n%s", urls, output)
	}
	_, pasted, _ := strings.Cut(output, "another terminal:\n")
	pasted, _, _ = strings.Cut(pasted, "\n\nThe data is deleted")
	run := exec.CommandContext(t.Context(), shell, "-e", "-c", pasted)
	text, err := run.CombinedOutput()
	if err != nil || !strings.Contains(string(text), `{"step":1}`) || !strings.Contains(string(text), "voter") {
		t.Errorf("pasted:\n%s\n%v\n%s", pasted, err, text)
	}
	pids := nodePIDs(t, output)
	if len(pids) != 3 {
		t.Fatalf("process ids %v in:\n%s", pids, output)
	}
	victim, err := os.FindProcess(pids[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}
	waitLog(t, p, "node n1 exited (signal: killed)")
	env := []string{"HAWSER_ENDPOINTS=" + pastedEndpoints.FindStringSubmatch(output)[1], "HAWSER_TIMEOUT=30s"}
	if got := cmdtest.Execute(t, cmdtest.Program(t), "two", env, "state", "save", "researcher-7"); got.Code != cmdutil.ExitOK {
		t.Errorf("save with a node killed: %+v", got)
	}
	if err := p.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code := waitExit(t, p); code != cmdutil.ExitOK {
		t.Errorf("exit code %d:\n%s", code, p.Tail(4000))
	}
	waitGone(t, pids)
	if left, err := filepath.Glob(filepath.Join(tmp, "hawser-*")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// Claim: with --data-dir a cluster keeps its data, even after dev and its nodes were killed with
// SIGKILL.
func TestDev_KeepsItsDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	base := strconv.Itoa(freeBase(t, 1))
	env := []string{"HAWSER_ENDPOINTS=127.0.0.1:" + base}
	first := devProcess(t, t.TempDir(), "--data-dir", dir, "--base-port", base)
	pids := nodePIDs(t, first.Tail(1<<16))
	if got := cmdtest.Execute(t, cmdtest.Program(t), "kept", env, "state", "save", "a"); got.Code != cmdutil.ExitOK || len(pids) != 1 {
		t.Fatalf("%+v, processes %v", got, pids)
	}
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	waitGone(t, pids)
	second := devProcess(t, t.TempDir(), "--data-dir", dir, "--base-port", base)
	if got := cmdtest.Execute(t, cmdtest.Program(t), "", env, "state", "restore", "a"); got.Stdout != "kept" {
		t.Errorf("%+v\n%s", got, second.Tail(4000))
	}
	if err := second.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := waitExit(t, second); code != cmdutil.ExitOK {
		t.Errorf("exit code %d:\n%s", code, second.Tail(4000))
	}
}

// Claim: if a node was killed and then restarted with the printed command, dev does not remove that
// node's files when dev exits.
func TestDev_LeavesANodeThatRunsItsFiles(t *testing.T) {
	t.Parallel()
	tmp := t.TempDir()
	base := strconv.Itoa(freeBase(t, 1))
	dev := devProcess(t, tmp, "--nodes", "2", "--base-port", base)
	pids := nodePIDs(t, dev.Tail(1<<16))
	if len(pids) != 2 {
		t.Fatalf("nodes %v", pids)
	}
	if err := syscall.Kill(pids[1], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	waitLog(t, dev, "start it again with: ")
	_, hint, _ := strings.Cut(dev.Tail(1<<16), "start it again with: ")
	hint, _, _ = strings.Cut(hint, "\n")
	log := filepath.Join(t.TempDir(), "log")
	again, err := localcluster.Start(localcluster.Command{Path: "/bin/sh", Args: []string{"-c", "exec " + hint}, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = again.Kill() })
	waitLog(t, again, "ready")
	if err := dev.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := waitExit(t, dev); code != cmdutil.ExitOK {
		t.Errorf("exit code %d:\n%s", code, dev.Tail(4000))
	}
	if !strings.Contains(dev.Tail(4000), "is still running, so ") {
		t.Errorf("dev said:\n%s", dev.Tail(4000))
	}
	select {
	case <-again.Done():
		t.Errorf("the node ended:\n%s", again.Tail(4000))
	case <-time.After(2 * time.Second):
	}
}

// Claim: when dev prints Ready, every node has the newest feature level and knows all addresses.
// After the last node has died, dev prints no command that needs the deleted directory.
func TestDev_IsCompleteWhenReady(t *testing.T) {
	t.Parallel()
	dev := devProcess(t, t.TempDir(), "--nodes", "3", "--base-port", strconv.Itoa(freeBase(t, 3)))
	for endpoint := range strings.SplitSeq(pastedEndpoints.FindStringSubmatch(dev.Tail(1 << 16))[1], ",") {
		conn, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
		if err != nil {
			t.Fatal(err)
		}
		s, err := conn.Cluster().Status(t.Context())
		_ = conn.Close()
		if err != nil || s.FeatureLevel != fsm.MaxLevel || slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.HTTPAddress == "" }) {
			t.Errorf("%s: %+v, %v", endpoint, s, err)
		}
	}
	for _, pid := range nodePIDs(t, dev.Tail(1<<16)) {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	waitExit(t, dev)
	if text := dev.Tail(1 << 16); strings.Count(text, "start it again with: ") != 2 || !strings.Contains(text, "its log ends with:") {
		t.Errorf("dev said:\n%s", text)
	}
}

// Claim: the demo loses no data, and removes its directory.
func TestDemo_Runs(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	tmp := t.TempDir()
	got := cmdtest.Execute(t, cmdtest.Program(t), "", []string{"TMPDIR=" + tmp}, "demo", "--steps", "10")
	if got.Code != cmdutil.ExitOK {
		t.Fatalf("%+v", got)
	}
	for _, want := range []string{
		"kill -9 of the leader", "longest time between two acknowledged saves", "restored all 10 versions through the cluster", "through the restarted",
		"committed without its coordinator", "stopped all 3 nodes", "COMMITTED",
		"n4 joined as a standby", "gossip reports n", "the leader promoted n4", "from 30s to 3s",
	} {
		if !strings.Contains(got.Stdout, want) {
			t.Errorf("output lacks %q:\n%s", want, got.Stdout)
		}
	}
	if left, err := filepath.Glob(filepath.Join(tmp, "hawser-*")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
