// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the effect commands show open effects, resolve an unknown outcome with a reason, and
// reject invalid requests, with the documented exit codes.
func TestProcesses_Effects(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	f.Want(t, 0, "state", "state", "save", "buyer")
	c, err := client.Dial(client.Config{Endpoints: f.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	for _, id := range []string{"pay", "mail", "ticket"} {
		if _, run, err := c.Agent("buyer").BeginEffect(t.Context(), id, hawser.OnUnknownAsk, client.EffectDescription("to the shop")); err != nil || !run {
			t.Fatal(run, err)
		}
	}
	if out := f.Want(t, 0, "", "effect", "list", "buyer").Stdout; strings.Count(out, "open") != 3 || !strings.Contains(out, "to the shop") {
		t.Errorf("list: %s", out)
	}
	receipt := filepath.Join(t.TempDir(), "receipt")
	if err := os.WriteFile(receipt, []byte("receipt 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.Want(t, 2, "", "effect", "resolve", "buyer", "pay", "--done", "-f", receipt)
	f.Want(t, 2, "", "effect", "resolve", "buyer", "pay", "--reason", "r")
	f.Want(t, 2, "", "effect", "resolve", "buyer", "pay", "--done", "--retry", "--reason", "r")
	f.Want(t, 2, "", "effect", "resolve", "buyer", "pay", "--retry", "-f", receipt, "--reason", "r")
	f.Want(t, 3, "", "effect", "resolve", "buyer", "nothing", "--retry", "--reason", "r")
	e := cmdtest.Decode[cmdutil.EffectView](t, f.Want(t, 0, "", "effect", "resolve", "buyer", "pay", "--done", "-f", receipt, "--reason", "found at the bank", "-o", "json").Stdout)
	if e.State != "done" || !e.Resolved || e.ResultSize != 9 || e.Reason != "found at the bank" || e.Key == "" {
		t.Errorf("resolved: %+v", e)
	}
	f.Want(t, 1, "", "effect", "resolve", "buyer", "pay", "--retry", "--reason", "r")
	if out := f.Want(t, 0, "", "effect", "show", "buyer", "pay", "-f", "-").Stdout; out != "receipt 1" {
		t.Errorf("result: %q", out)
	}
	if out := f.Want(t, 0, "", "effect", "show", "buyer", "pay").Stdout; !regexp.MustCompile(`(?m)^ended +\S+Z$`).MatchString(out) {
		t.Errorf("an effect that no save ended shows more than the time: %s", out)
	}
	f.Want(t, 3, "", "effect", "show", "buyer", "nothing")
	f.Want(t, 3, "", "effect", "show", "buyer", "mail", "-f", "-")
	f.Want(t, 0, "", "effect", "resolve", "buyer", "mail", "--failed", "no such address")
	f.Want(t, 2, "", "effect", "resolve", "buyer", "ticket", "--retry", "--reason", "r", "--attempt", "0")
	f.Want(t, 1, "", "effect", "resolve", "buyer", "ticket", "--retry", "--reason", "r", "--attempt", "2")
	f.Want(t, 0, "", "effect", "resolve", "buyer", "ticket", "--retry", "--reason", "the desk never saw it", "--attempt", "1")
	if out := f.Want(t, 0, "", "effect", "list", "buyer", "--open", "-o", "json").Stdout; strings.TrimSpace(out) != "[]" {
		t.Errorf("open: %s", out)
	}
	f.Want(t, 0, "next", "state", "save", "buyer")
	f.Want(t, 2, "", "effect", "forget", "buyer")
	if out := f.Want(t, 0, "", "effect", "forget", "buyer", "--through", "2").Stdout; !strings.HasPrefix(out, "2 effects") {
		t.Errorf("forget: %s", out)
	}
	if out := f.Want(t, 0, "", "effect", "list", "buyer").Stdout; !strings.Contains(out, "ticket  retry, by hand") || strings.Contains(out, "pay") {
		t.Errorf("list: %s", out)
	}
}

// Claim: "effect run" never repeats a successful command, and prints the recorded output instead.
// After a failure, the command runs again only if --on-unknown allows it, and then with the same
// idempotency key. A command that exits with a --failed-code never runs again.
func TestProcesses_EffectRun(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.Want(t, 0, "state", "state", "save", "buyer")
	calls := filepath.Join(t.TempDir(), "calls")
	// run runs an effect whose command prints the given answer and exits with the given code. It
	// returns the result and how often the command has run.
	run := func(code int, id, answer, exit string, flags ...string) (got cmdtest.Result, times int) {
		t.Helper()
		script := `echo "$HAWSER_EFFECT_KEY" >> "$0.$1"; printf %s "$2"; exit "$3"`
		words := append(append([]string{"effect", "run", "buyer", id}, flags...), "--", "sh", "-c", script, calls, id, answer, exit)
		got = f.Want(t, code, "", words...)
		text, err := os.ReadFile(calls + "." + id)
		if err != nil {
			t.Fatal(err)
		}
		keys := strings.Fields(string(text))
		for _, key := range keys {
			if key != keys[0] || key == "" {
				t.Errorf("effect %s was run with the keys %q", id, keys)
			}
		}
		return got, len(keys)
	}
	long := strings.Repeat("x", hawser.MaxEffectResult+1)
	for _, tt := range []struct {
		id, answer, exit string
		flags            []string
		code, again      int // exit codes of the first and the second call
		prints           string
		times            int
	}{
		{"done", "receipt", "0", nil, 0, 0, "receipt", 1},
		{"silent", "", "0", nil, 0, 0, "", 1},
		{"ask", "half", "7", nil, 7, cmdutil.ExitConflict, "", 1},
		{"retry", "half", "7", []string{"--on-unknown", "retry"}, 7, 7, "half", 2},
		{"skip", "half", "7", []string{"--on-unknown", "skip"}, 7, 0, "", 1},
		{"failed", "no", "3", []string{"--failed-code", "3", "--on-unknown", "retry"}, 3, cmdutil.ExitConflict, "", 1},
		{"long", long, "0", nil, 0, 0, long, 1},
	} {
		if got, _ := run(tt.code, tt.id, tt.answer, tt.exit, tt.flags...); got.Stdout != tt.answer {
			t.Errorf("%s printed %.80q", tt.id, got.Stdout)
		}
		if got, times := run(tt.again, tt.id, tt.answer, tt.exit, tt.flags...); got.Stdout != tt.prints || times != tt.times {
			t.Errorf("%s was called %d times and printed %.80q, want %d times and %q", tt.id, times, got.Stdout, tt.times, tt.prints)
		}
	}
	f.Want(t, 0, "", "effect", "resolve", "buyer", "ask", "--retry", "--reason", "the shop never saw it")
	if _, times := run(0, "ask", "receipt", "0"); times != 2 {
		t.Errorf("after it was resolved it was called %d times, want 2", times)
	}

	// Output that is too long to record is still printed. The command fails, and does not run again.
	flood := []string{"effect", "run", "buyer", "flood", "--on-unknown", "retry", "--", "head", "-c", fmt.Sprint(hawser.MaxLongEffectResult + 1), "/dev/zero"}
	if got := f.Want(t, cmdutil.ExitConflict, "", flood...); len(got.Stdout) != hawser.MaxLongEffectResult+1 || !strings.Contains(got.Stderr, "the result exceeds") {
		t.Errorf("%d bytes, and %q", len(got.Stdout), got.Stderr)
	}
	if got := f.Want(t, cmdutil.ExitConflict, "", flood...); got.Stdout != "" || !strings.Contains(got.Stderr, "effect resolve buyer flood --done -f FILE --reason TEXT") {
		t.Errorf("%d bytes, and %q", len(got.Stdout), got.Stderr)
	}
	f.Want(t, 0, "short", "effect", "resolve", "buyer", "flood", "--done", "-f", "-", "--reason", "from the log")
	if got := f.Want(t, 0, "", flood...); got.Stdout != "short" {
		t.Errorf("after it was resolved it printed %.80q", got.Stdout)
	}

	// The outcome is recorded even if stdout has no reader.
	gone, unread, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = gone.Close()
	cmd := exec.CommandContext(t.Context(), f.Bin, "effect", "run", "buyer", "unread", "--", "sh", "-c", "echo one; sleep 0.1; echo two")
	cmd.Env, cmd.Stdout = append(cmd.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ",")), unread
	if err := errors.Join(cmd.Run(), unread.Close()); err != nil {
		t.Error(err)
	}
	if got := f.Want(t, 0, "", "effect", "show", "buyer", "unread", "-f", "-"); got.Stdout != "one\ntwo\n" {
		t.Errorf("recorded %q", got.Stdout)
	}

	f.Want(t, cmdutil.ExitUsage, "", "effect", "run", "buyer", "x", "--", "no-such-command")
	f.Want(t, cmdutil.ExitUsage, "", "effect", "run", "buyer", "x", "--on-unknown", "never", "--", "true")
	f.Want(t, cmdutil.ExitNotFound, "", "effect", "show", "buyer", "x") // the two invalid commands above must not have begun the effect
	// The owner's fence is passed on. Without it, a claimed agent cannot begin an effect.
	f.Want(t, 0, "", "agent", "run", "buyer", "--", f.Bin, "effect", "run", "buyer", "owned", "--", "true")
	f.Want(t, cmdutil.ExitConflict, "", "effect", "run", "buyer", "late", "--", "true")
	f.Want(t, 0, "", "effect", "forget", "buyer", "--through", "1") // an operator needs no fence to forget effects
}

// Claim: while one "effect run" runs its command, a second call reports that the effect is running
// and runs nothing, whatever its policy. Soon after the first call is killed, the effect's outcome
// becomes unknown, and a call that is waiting to retry runs the command.
func TestProcesses_EffectRunSaysRunning(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.Want(t, 0, "state", "state", "save", "buyer")
	start := func(id string, args ...string) (cmd *exec.Cmd, stdout, stderr *bufio.Reader) {
		cmd = exec.CommandContext(t.Context(), f.Bin, append([]string{"effect", "run", "buyer", id}, args...)...)
		cmd.Env = append(cmd.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","))
		_, inErr := cmd.StdinPipe() // stdin stays open until Wait is called
		out, outErr := cmd.StdoutPipe()
		output, saidErr := cmd.StderrPipe()
		cmdtest.NoError(t, errors.Join(inErr, outErr, saidErr, cmd.Start()))
		t.Cleanup(func() { _ = cmd.Wait() })
		return cmd, bufio.NewReader(out), bufio.NewReader(output)
	}
	wantLine := func(r *bufio.Reader, text string) {
		t.Helper()
		if line, err := r.ReadString('\n'); !strings.Contains(line, text) {
			t.Fatalf("got %q and %v, want %q", line, err, text)
		}
	}
	second := func(code int, id, policy string) string {
		got := f.Want(t, code, "", "effect", "run", "buyer", id, "--on-unknown", policy, "--", "echo", "twice")
		return got.Stdout + got.Stderr
	}
	var first []*exec.Cmd
	for _, id := range []string{"pay", "mail"} {
		cmd, out, _ := start(id, "--", "sh", "-c", "echo begun; read end")
		wantLine(out, "begun")
		first = append(first, cmd)
	}
	for policy, code := range map[string]int{"ask": cmdutil.ExitConflict, "skip": cmdutil.ExitOK} {
		cmdtest.Eventually(t, func() bool { return strings.Contains(second(code, "pay", policy), "the effect is running on instance") })
	}
	_, retried, output := start("mail", "--on-unknown", "retry", "--", "echo", "again")
	wantLine(output, "waiting for it to finish")
	cmdtest.NoError(t, errors.Join(first[0].Process.Kill(), first[1].Process.Kill()))
	cmdtest.Eventually(t, func() bool { return strings.Contains(second(cmdutil.ExitConflict, "pay", "ask"), "effect resolve") })
	if output := second(cmdutil.ExitConflict, "pay", "ask"); strings.Count(output, "look up its key") != 1 {
		t.Errorf("want the advice once:\n%s", output)
	}
	wantLine(retried, "again")
}
