// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// terminal returns both ends of a new terminal.
func terminal(t *testing.T) (window, inside *os.File) {
	t.Helper()
	window, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skip("no terminals here: ", err)
	}
	if err := unix.IoctlSetPointerInt(int(window.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(window.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	inside, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return window, inside
}

// Claim: dev stops its nodes and removes its files when its terminal closes, and when its output
// pipe closes, as after "hawser dev | head".
func TestDev_LeavesNothingWhenItsReaderGoes(t *testing.T) {
	t.Parallel()
	signals := make(chan os.Signal, 1) // under nohup, dev would inherit an ignored SIGHUP
	signal.Notify(signals, syscall.SIGHUP)
	defer signal.Stop(signals)
	for _, where := range []string{"terminal", "pipe"} {
		t.Run(where, func(t *testing.T) {
			tmp := t.TempDir()
			dev := exec.Command(cmdtest.Program(t), "dev", "--base-port", strconv.Itoa(freeBase(t, 1)))
			dev.Env = append(os.Environ(), "TMPDIR="+tmp)
			var reader, writer *os.File
			if where == "terminal" {
				reader, writer = terminal(t)
				dev.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			} else {
				var err error
				if reader, writer, err = os.Pipe(); err != nil {
					t.Fatal(err)
				}
			}
			dev.Stdin, dev.Stdout, dev.Stderr = writer, writer, writer
			if err := dev.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = dev.Process.Kill() }) // its nodes exit when their stdin closes
			_ = writer.Close()
			output := ""
			for lines := bufio.NewScanner(reader); !strings.Contains(output, "Ctrl-C stops") && lines.Scan(); {
				output += lines.Text() + "\n"
			}
			pids := nodePIDs(t, strings.ReplaceAll(output, "\r", ""))
			if len(pids) != 1 {
				t.Fatalf("dev said:\n%s", output)
			}
			if err := reader.Close(); err != nil {
				t.Fatal(err)
			}
			if where == "pipe" { // dev notices the closed pipe when it reports that the node has exited
				if err := syscall.Kill(pids[0], syscall.SIGKILL); err != nil {
					t.Fatal(err)
				}
			}
			_ = dev.Wait() // the exit status is irrelevant
			waitGone(t, pids)
			if left, err := os.ReadDir(tmp); err != nil || len(left) != 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}

// Claim: a command that holds a claim or a lock survives a SIGPIPE that does not come from its output.
// A write to the connection of a dead node raises that signal.
func TestHolding_SurvivesTheSIGPIPEOfAConnection(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	for _, holding := range [][]string{{"agent", "run", "a"}, {"lock", "a"}} {
		run := exec.Command(f.Bin, append(holding, "--", "sh", "-c", "kill -PIPE $PPID; sleep 0.5; exit 7")...)
		run.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","))
		if out, err := run.CombinedOutput(); run.ProcessState.ExitCode() != 7 {
			t.Errorf("%v: %v: %s", holding, err, out)
		}
	}
}

// Claim: as process 1 of a container, hawser reaps the orphans of its command. Method: the command
// runs in a new PID namespace, and lists the zombies.
func TestHolding_AdoptsOrphans(t *testing.T) {
	t.Parallel()
	namespace := []string{"--user", "--map-root-user", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if out, err := exec.Command("unshare", append(namespace, "true")...).CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: no namespaces of processes here: %v: %s", err, out)
	}
	f := cmdtest.StartCluster(t, 1)
	for _, holding := range [][]string{{"agent", "run", "a"}, {"lock", "a"}} {
		script := `[ $PPID = 1 ] || exit 3
			for i in 1 2 3 4 5 6 7 8; do (sh -c 'sleep 0.01' &); done
			for i in $(seq 300); do
				ended=$(grep -l '^State:.Z' /proc/[0-9]*/status 2>/dev/null | wc -l)
				running=$(grep -l '^Name:.sleep' /proc/[0-9]*/status 2>/dev/null | wc -l)
				[ $ended = 0 ] && [ $running = 0 ] && exit 7
				sleep 0.1
			done
			exit 4`
		run := exec.Command("unshare", append(append(append(namespace, f.Bin), holding...), "--", "sh", "-c", script)...)
		run.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","))
		out, err := run.CombinedOutput()
		if run.ProcessState.ExitCode() != 7 {
			t.Errorf("%v: %v: %s", holding, err, out)
		}
	}
}

// Claim: SIGHUP makes a node reload its log level and the cluster secret. A node keeps running
// after its log pipe closes.
func TestServer_ReloadsAndOutlivesItsReader(t *testing.T) {
	t.Parallel()
	level, secret := filepath.Join(t.TempDir(), "level"), filepath.Join(t.TempDir(), "secret")
	write := func(file, text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	set := func(to string) { t.Helper(); write(level, to) }
	set("info")
	first, next := peer.NewSecret(), peer.NewSecret()
	write(secret, first)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	node := exec.Command(cmdtest.Program(t), singleNodeArgs(t.TempDir(), "--log-level", level, "--cluster-secret-file", secret)...)
	node.Stderr = writer
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Process.Kill() })
	_ = writer.Close()
	lines := bufio.NewScanner(reader)
	wait := func(text string) (line string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), text) {
				return lines.Text()
			}
		}
		t.Fatalf("the log ended without %q", text)
		return ""
	}
	hangUp := func() {
		t.Helper()
		if err := node.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	wait("node belongs to the cluster")
	set("debug")
	hangUp()
	wait("from=INFO to=DEBUG")
	set("loud")
	hangUp()
	wait("failed to reload the log level")
	write(secret, first+"\n"+next)
	hangUp()
	wait("this node takes both")
	write(secret, next)
	hangUp()
	wait("the cluster secret has changed")
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := node.Wait(); err != nil {
		t.Errorf("the node did not end well: %v", err)
	}
}
