// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var takeoverTrials = flag.Int("takeover.trials", 1, "kills of an owner in TestTakeover_Trials")

// instance is a running "hawser agent run" process that owns an agent or waits for it. The hawser
// process and its child command are in separate process groups.
type instance struct {
	name  string
	cmd   *exec.Cmd
	group string // file that holds the command's process group, once the command runs
	done  chan struct{}
}

func startInstance(t *testing.T, f *cmdtest.Cluster, name, agent, script string) *instance {
	t.Helper()
	return startInstanceWithTTL(t, f, name, agent, "1s", script)
}

func startInstanceWithTTL(t *testing.T, f *cmdtest.Cluster, name, agent, ttl, script string) *instance {
	t.Helper()
	i := &instance{name: name, group: filepath.Join(t.TempDir(), "group"), done: make(chan struct{})}
	i.cmd = exec.Command(f.Bin, "agent", "run", agent, "--instance", name, "--ttl", ttl, "--", "sh", "-c", "echo $$ > "+i.group+"; "+script)
	i.cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","), "HAWSER="+f.Bin)
	i.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no controlling terminal
	if err := i.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(i.done)
		_ = i.cmd.Wait() // Wait usually returns an error, because the process was killed
	}()
	t.Cleanup(func() { i.signal(syscall.SIGKILL); <-i.done })
	return i
}

// signal sends a signal to all processes of the instance.
func (i *instance) signal(s syscall.Signal) {
	_ = syscall.Kill(-i.cmd.Process.Pid, s) // the process may have exited
	text, _ := os.ReadFile(i.group)
	if group, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		_ = syscall.Kill(-group, s) // the command may have exited
	}
}

// owner waits until an agent is owned by an instance other than the excluded one, and returns the
// name of that owner.
func owner(t *testing.T, c *client.Client, agent, not string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for h, err := range c.Agent(agent).Observe(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		if len(h.Holders) == 1 && !h.Holders[0].Ending && h.Holders[0].Instance != not {
			return h.Holders[0].Instance
		}
	}
	return ""
}

// Claim: after the owner of an agent is killed with kill -9, a waiting instance soon saves under
// its own fence. With a TTL of 1 s, p50 is at most 1.1 s and p99 at most 1.3 s over 50 trials (make
// takeover).
func TestTakeover_Trials(t *testing.T) {
	testutil.Long(t)
	f := cmdtest.StartCluster(t, 3)
	passive := f.Dial(t, "passive")
	var took []time.Duration
	for range *takeoverTrials {
		i := startInstance(t, f, "active", "a", "sleep 60")
		owner(t, passive, "a", "passive")
		time.Sleep(300*time.Millisecond + rand.N(300*time.Millisecond)) // vary the time of the kill between two lease renewals
		var killed time.Time
		time.AfterFunc(200*time.Millisecond, func() { killed = time.Now(); i.signal(syscall.SIGKILL) })
		claim, err := passive.Agent("a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := claim.Save(t.Context(), []byte("taken over")); err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(killed))
		<-i.done
		if err := claim.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(took)
	median := (took[(len(took)-1)/2] + took[len(took)/2]) / 2
	late := took[(len(took)*99-1)/100]
	t.Logf("owner killed, %d trials: first save of the successor p50 %v, p99 %v; all: %v", len(took), median, late, took)
	if late > cmdtest.CommandTimeout || len(took) >= 50 && (median > 1100*time.Millisecond || late > 1300*time.Millisecond) {
		t.Errorf("p50 %v and p99 %v, wanted are 1.1 s and 1.3 s", median, late)
	}
}

// Claim: an owner that was paused (SIGSTOP) for longer than its TTL notices the loss when it
// resumes, and stops its command.
func TestHolding_PausedOwner(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	c := f.Dial(t, "test")
	file := filepath.Join(t.TempDir(), "pid")
	i := startInstance(t, f, "paused", "a", `echo $$ > `+file+`; exec sleep 600`)
	var command int
	waitForFile(t, file, func(text string) bool {
		command, _ = strconv.Atoi(strings.TrimSpace(text)) // the PID is 0 until the command has written the file
		return command != 0
	})
	if err := i.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Agent("a").Claim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := i.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	select {
	case <-i.done:
	case <-time.After(cmdtest.CommandTimeout):
		t.Fatal("the owner goes on beside the next one")
	}
	if code, err := i.cmd.ProcessState.ExitCode(), syscall.Kill(command, 0); code != cmdutil.ExitConflict || err == nil {
		t.Errorf("the owner has ended with %d, and a signal to its command gives %v", code, err)
	}
}

// Claim: when the claim is lost, the command gets SIGTERM before it is killed. The command has a
// tenth of the TTL to exit, so this test uses a long TTL.
func TestHolding_TerminatedWhenLost(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	file := filepath.Join(t.TempDir(), "state")
	startInstanceWithTTL(t, f, "lost", "a", "20s", `trap 'echo told > `+file+`; exit 0' TERM; echo runs > `+file+`; sleep 600 & wait`)
	waitForFile(t, file, func(text string) bool { return text == "runs\n" })
	f.Want(t, 0, "", "agent", "unclaim", "a")
	waitForFile(t, file, func(text string) bool { return text == "told\n" })
}

// Claim: no process that a command started is still running when the next owner starts, regardless
// of how the command exited. Method: the command leaves behind a process that keeps writing to a
// file.
func TestHolding_LeavesNothingBehind(t *testing.T) {
	t.Parallel()
	signals := make(chan os.Signal, 1) // handle SIGHUP, so that commands do not inherit an ignored SIGHUP under nohup
	signal.Notify(signals, syscall.SIGHUP)
	defer signal.Stop(signals)
	f := cmdtest.StartCluster(t, 1)
	c := f.Dial(t, "next")
	for name, test := range map[string]struct {
		left, then string
		end        func(i *instance)
	}{
		"done":    {then: "exit 0"},
		"crashed": {then: "kill -9 $$"},
		"told":    {then: "wait", end: func(i *instance) { _ = i.cmd.Process.Signal(syscall.SIGTERM) }},
		"hung-up": {then: "wait", end: func(i *instance) { _ = i.cmd.Process.Signal(syscall.SIGHUP) }},
		"quit":    {then: "wait", end: func(i *instance) { _ = i.cmd.Process.Signal(syscall.SIGQUIT) }},
		"lost":    {then: "wait", left: `trap "" TERM; `, end: func(*instance) { f.Want(t, 0, "", "agent", "unclaim", "lost") }},
	} {
		file := filepath.Join(t.TempDir(), "beats")
		i := startInstance(t, f, name, name, `{ `+test.left+`while :; do echo >> `+file+`; sleep 0.01; done; } & until [ -s `+file+` ]; do sleep 0.01; done; `+test.then)
		waitForFile(t, file, func(text string) bool { return text != "" })
		if test.end != nil {
			test.end(i)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err := c.Agent(name).Claim(ctx)
		cancel()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		before, err := os.ReadFile(file)
		time.Sleep(200 * time.Millisecond)
		if after, _ := os.ReadFile(file); err != nil || len(after) != len(before) {
			t.Errorf("%s: what the command has left behind works beside the next owner, %v", name, err)
		}
		<-i.done
	}
}

// Claim: a command is restarted according to --restart. It keeps its claim, or gets a new claim if
// the old claim was lost. A successful command is restarted only with "always".
func TestHolding_Restarts(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	counter := filepath.Join(t.TempDir(), "runs")
	script := `echo "$HAWSER_FENCE" >> ` + counter + `; [ $(wc -l < ` + counter + `) -ge 3 ]`
	got := f.Want(t, 0, "", "agent", "run", "a", "--restart", "on-failure", "--", "sh", "-c", script)
	runs, err := os.ReadFile(counter)
	if fences := strings.Fields(string(runs)); err != nil || len(fences) != 3 || fences[0] != fences[2] {
		t.Errorf("runs under the fences %q, %v", fences, err)
	}
	if strings.Count(got.Stderr, "; restart, attempt ") != 2 {
		t.Errorf("told: %s", got.Stderr)
	}
	f.Want(t, 3, "", "agent", "run", "a", "--", "sh", "-c", "exit 3")
	f.Want(t, 2, "", "agent", "run", "a", "--restart", "sometimes", "--", "true")

	file := filepath.Join(t.TempDir(), "fences")
	runKeeping(t, f, "b", file)
	fencesOf(t, file, 1)
	f.Want(t, 0, "", "agent", "unclaim", "b", "--reason", "a test")
	if fences := fencesOf(t, file, 2); fences[0] == fences[1] {
		t.Errorf("under the fences %q", fences)
	}
}

// runKeeping runs an agent indefinitely with a command that appends its fence to file. It returns the
// path of the file with hawser's output.
func runKeeping(t *testing.T, f *cmdtest.Cluster, agent, file string, flags ...string) (output string) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "said"))
	if err != nil {
		t.Fatal(err)
	}
	args := slices.Concat([]string{"agent", "run", agent, "--restart", "always"}, flags, []string{"--", "sh", "-c", `echo "$HAWSER_FENCE" >> ` + file + `; exec sleep 60`})
	cmd := exec.Command(f.Bin, args...)
	cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","))
	cmd.Stderr = out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _, _ = cmd.Process.Signal(os.Interrupt), cmd.Wait(), out.Close() })
	return out.Name()
}

// fencesOf waits until the file contains n fences, and returns them.
func fencesOf(t *testing.T, file string, n int) (fences []string) {
	t.Helper()
	waitForFile(t, file, func(text string) bool { fences = strings.Fields(text); return len(fences) == n })
	return fences
}

func waitForFile(t *testing.T, file string, is func(text string) bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		text, err := os.ReadFile(file)
		if err == nil && is(string(text)) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: %q, %v", file, text, err)
		}
	}
}

// Claim: with "--restart always", a command runs again after a cluster outage that outlasts its
// TTL, whether or not calls time out. A command that is started during an outage waits for the
// cluster.
func TestHolding_Outage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	dir := t.TempDir()
	file := func(agent string) string { return filepath.Join(dir, agent) }
	impatient := runKeeping(t, f, "a", file("a"), "--ttl", "1s", "--timeout", "1s")
	patient := runKeeping(t, f, "b", file("b"), "--ttl", "1s", "--timeout", "1m")
	fencesOf(t, file("a"), 1)
	fencesOf(t, file("b"), 1)
	if err := f.Process(0).Kill(); err != nil {
		t.Fatal(err)
	}
	runKeeping(t, f, "c", file("c"), "--ttl", "1s", "--timeout", "1s")
	waitForFile(t, patient, func(text string) bool { return strings.Contains(text, "stopping the command") })
	waitForFile(t, impatient, func(text string) bool { return strings.Count(text, "; retrying") >= 2 })
	if err := f.Start(0); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	fencesOf(t, file("a"), 2)
	fencesOf(t, file("b"), 2)
	fencesOf(t, file("c"), 1)
}

// Claim: an agent whose command keeps failing is quarantined, and the decisions are recorded. No
// form of "agent run" starts it until it is released.
func TestHolding_Quarantine(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	file := filepath.Join(t.TempDir(), "fences")
	run := func(code int, flags ...string) cmdtest.Result {
		t.Helper()
		return f.Want(t, code, "", slices.Concat([]string{"agent", "run", "a"}, flags, []string{"--", "sh", "-c", `echo "$HAWSER_FENCE" >> ` + file + `; exit 3`})...)
	}
	if got := run(77, "--restart", "on-failure", "--attempts", "2"); !strings.Contains(got.Stderr, `lift the quarantine with "hawser agent unquarantine a --reason TEXT"`) {
		t.Errorf("told: %s", got.Stderr)
	}
	fencesOf(t, file, 3)
	events := cmdtest.Decode[[]agent.Record](t, f.Want(t, 0, "", "agent", "events", "a", "-o", "json").Stdout)
	if len(events) != 5 || !events[0].Quarantined || events[4].Last.Action != "restart" || events[4].Last.Failure != "crash" || !strings.Contains(events[4].Last.Evidence[0], "exit code 3") {
		t.Errorf("events: %+v", events)
	}
	run(77)
	run(77, "--restart", "always")
	fencesOf(t, file, 3)
	f.Want(t, 0, "", "agent", "unquarantine", "a", "--reason", "a test")
	run(3)
	fencesOf(t, file, 4)
	f.Want(t, 2, "", "agent", "run", "a", "--attempts", "0", "--", "true")
}

// Claim: a command that rejects its agent's state gets older versions on its next starts, until it
// accepts one.
func TestHolding_RollsBack(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.Want(t, 0, "good", "state", "save", "a")
	f.Want(t, 0, "bad", "state", "save", "a")
	f.Want(t, 0, "worse", "state", "save", "a")
	f.Want(t, 0, "", "agent", "run", "a", "--restart", "on-failure", "--", "sh", "-c", `[ "$(`+f.Bin+` state restore a)" = good ] || exit 65`)
	if got := f.Want(t, 0, "", "state", "restore", "a"); got.Stdout != "good" {
		t.Errorf("its state is %q", got.Stdout)
	}
}

// Claim: a command under a claim inherits the cluster and namespace from its parent's flags, and
// saves as the owner. Method: the command saves without any flags.
func TestHolding_HandsFlagsOn(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	got := cmdtest.Execute(t, f.Bin, "", nil, "agent", "run", "planner", "--instance", "w", "--namespace", "team", "--endpoints", f.Endpoints()[0], "--", "sh", "-c", `echo one | `+f.Bin+` state save planner`)
	if got.Code != cmdutil.ExitOK {
		t.Fatalf("%d: %s", got.Code, got.Stderr)
	}
	if v := cmdtest.Decode[[]cmdutil.VersionView](t, f.Want(t, 0, "", "state", "versions", "planner", "--namespace", "team", "-o", "json").Stdout); len(v) != 1 || v[0].Epoch == 0 || v[0].Instance != "w" {
		t.Errorf("saved under the claim: %+v", v)
	}
}

// Claim: a command under a claim or lock gets the documented environment and returns its exit code.
// The test also covers waiters, a lost claim and a killed parent.
func TestHolding_Commands(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	got := f.Want(t, 7, "", "agent", "run", "planner", "--instance", "w", "--", "sh", "-c",
		`echo "$HAWSER_AGENT $HAWSER_INSTANCE"; echo one | `+f.Bin+` state save planner >/dev/null && exit 7`)
	if got.Stdout != "default/planner w\n" {
		t.Errorf("the command found %q", got.Stdout)
	}
	if v := cmdtest.Decode[[]cmdutil.VersionView](t, f.Want(t, 0, "", "state", "versions", "planner", "-o", "json").Stdout); len(v) != 1 || v[0].Epoch == 0 {
		t.Errorf("saved under the claim: %+v", v)
	}
	f.Want(t, 4, "two", "state", "save", "planner") // a claimed agent requires a fence
	f.Want(t, 0, "two", "state", "save", "planner", "--force")
	f.Want(t, 0, "", "agent", "unclaim", "planner")
	f.Want(t, 0, "three", "state", "save", "planner")
	f.Want(t, 4, "", "agent", "handover", "planner", "nobody") // the agent has no owner

	c := f.Dial(t, "test")
	i := startInstance(t, f, "first", "b", "sleep 60")
	owner(t, c, "b", "")
	f.Want(t, 4, "", "agent", "run", "b", "--no-wait", "--", "true")
	begin := time.Now()
	f.Want(t, 0, "", "agent", "unclaim", "b")
	<-i.done
	if code := i.cmd.ProcessState.ExitCode(); code != cmdutil.ExitConflict || time.Since(begin) > cmdtest.CommandTimeout { // the command sleeps for longer than this timeout, so it ends in time only if losing the claim stopped it
		t.Errorf("the command under a claim that was taken away ended with code %d after %v", code, time.Since(begin))
	}
	f.Want(t, 5, "", "lock", "l", "--", "sh", "-c", "exit 5")
	for _, hold := range [][]string{{"lock", "within"}, {"agent", "run", "within"}} {
		twice := slices.Concat(hold, []string{"--ttl", "1m", "--", f.Bin}, hold, []string{"--no-wait", "--", "true"})
		if got := f.Want(t, 4, "", twice...); strings.Count(got.Stderr, `the parent command holds "default/within"`) != 1 {
			t.Errorf("%v within itself says %q", hold, got.Stderr)
		}
	}
	f.Want(t, 137, "", "lock", "l", "--", "sh", "-c", "kill -9 $$")
	f.Want(t, 2, "", "lock", "l", "--ttl", "1ms", "--", "true")
	f.Want(t, 2, "", "lock", "l", "--", "no-such-command-anywhere")
	f.Want(t, 2, "", "watch", "--kind", "nothing")
	f.Want(t, 2, "", "watch", "--after", "nothing")
	var past hawser.Cursor
	for batch, err := range c.Watch(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		past = hawser.Cursor{Generation: batch.Cursor.Generation, Revision: 1}
		break
	}
	told := strings.Split(strings.TrimSpace(f.Want(t, 0, "", "watch", "--after", past.String(), "--count", "3", "-o", "json").Stdout), "\n")
	if first := cmdtest.Decode[cmdutil.EventView](t, told[0]); len(told) != 3 || first.Kind != "CLAIM_GRANTED" || first.Instance != "w" || first.Cursor == "" {
		t.Errorf("watch: %v", told)
	}
	if lines := f.Want(t, 0, "", "watch", "planner", "--kind", "version_saved", "--after", past.String(), "--count", "1").Stdout; !strings.Contains(lines, " VERSION_SAVED planner@1 bytes=4 ") {
		t.Errorf("watch: %s", lines)
	}
	out := f.Want(t, 0, "", "agent", "claims", "-o", "json").Stdout
	if holdings := cmdtest.Decode[[]cmdutil.HoldingView](t, out); len(holdings) != 0 {
		t.Errorf("held at the end: %+v", holdings)
	}
}
