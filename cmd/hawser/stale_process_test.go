// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// journal saves an increasing counter until a save fails or it is stopped, and tracks the last
// value that the cluster acknowledged.
type journal struct {
	saved chan int
	end   context.CancelFunc
	last  int
}

func keepJournal(t *testing.T, c *client.Client) *journal {
	t.Helper()
	ctx, end := context.WithCancel(t.Context())
	j := &journal{saved: make(chan int), end: end}
	a := c.Agent("journal")
	go func() {
		defer close(j.saved)
		for n := 1; ; n++ {
			if _, err := a.Save(ctx, []byte(strconv.Itoa(n))); err != nil {
				return
			}
			j.saved <- n
		}
	}()
	return j
}

// more waits until the cluster has acknowledged n more saves.
func (j *journal) more(t *testing.T, n int) {
	t.Helper()
	late := time.After(cmdtest.CommandTimeout)
	for range n {
		select {
		case j.last = <-j.saved:
		case <-late:
			t.Fatalf("nothing is acknowledged after number %d", j.last)
		}
	}
}

// stop stops the saves, and records the last counter value that the cluster acknowledged.
func (j *journal) stop() {
	j.end()
	for n := range j.saved {
		j.last = n
	}
}

// Claim: after two of three nodes are lost, the commands of
// docs/recovery.md recover all acknowledged writes. Running programs then switch to the new
// cluster. Method: lose one node, and then lose the leader during saves. The surviving node then
// has the last saves only in its log.
func TestStale_TwoOfThreeNodesAreLost(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := startCluster(t, 3)
	c, err := client.Dial(client.Config{Endpoints: f.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	want := map[string]string{}
	for i := range 30 {
		name := fmt.Sprintf("crew/%d", i%10)
		want[name] = strings.Repeat(strconv.Itoa(i), 1+i%3*20_000)
		if _, err := c.Agent(name).Save(t.Context(), []byte(want[name]), client.Overwrite(), client.Label("round", strconv.Itoa(i))); err != nil {
			t.Fatal(err)
		}
	}
	f.want(t, cmdutil.ExitOK, "", "agent", "fork", "crew/3", "fork")
	want["fork"] = want["crew/3"]
	f.want(t, cmdutil.ExitOK, "", "agent", "delete", "crew/9")
	delete(want, "crew/9")

	j := keepJournal(t, c)
	j.more(t, 1)
	leader := f.leader(t)
	if err := f.Process((leader + 1) % 3).Kill(); err != nil {
		t.Fatal(err)
	}
	j.more(t, 20) // these saves need the acknowledgement of the node that will survive
	if err := f.Process(leader).Kill(); err != nil {
		t.Fatal(err)
	}
	j.stop()

	f.followManual(t, (leader+2)%3)

	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	cp, err := c.Agent("journal").Restore(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := strconv.Atoi(string(cp.State)); err != nil || n < j.last || n > j.last+1 || cp.Version.Number != uint64(n) {
		t.Errorf("number %q came back as version %d, and %d was acknowledged: %v", cp.State, cp.Version.Number, j.last, err)
	}
	for name, state := range want {
		if cp, err := c.Agent(name).Restore(ctx); err != nil || !bytes.Equal(cp.State, []byte(state)) {
			t.Errorf("%s came back with %d bytes, expected %d: %v", name, len(cp.State), len(state), err)
		}
	}
	if _, err := c.Agent("journal").Save(ctx, []byte("goes on"), client.Overwrite()); err != nil {
		t.Error(err)
	}
}

// Claim: if all machines are restored from backups of different times, the nodes with older data
// report the problem and suggest a recovery. An archive from the node with the newest data restores
// that data.
func TestStale_AllMachinesArePutBack(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := startCluster(t, 3)
	nodes := f.Nodes()
	for i, state := range []string{"first", "second"} {
		f.want(t, cmdutil.ExitOK, state, "state", "save", "planner")
		ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
		defer cancel()
		if err := f.Process(i).Stop(ctx); err != nil {
			t.Fatal(err)
		}
		copyPrivately(t, nodes[i].Dir, nodes[i].Dir+".backup")
		if err := f.Start(i); err != nil {
			t.Fatal(err)
		}
		f.waitReady(t)
	}
	f.want(t, cmdutil.ExitOK, "newest", "state", "save", "planner")
	f.awaitMarks(t, 2)
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes[:2] {
		if err := errors.Join(os.RemoveAll(n.Dir), os.Rename(n.Dir+".backup", n.Dir)); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.StartAll(); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		select {
		case <-f.Process(i).Done():
		case <-time.After(cmdtest.CommandTimeout):
			t.Fatalf("%s goes on", nodes[i].Name)
		}
		if code, output := f.Process(i).ExitCode(), f.Process(i).Tail(4000); code != halt.RolledBack.ExitCode() || !strings.Contains(output, "hawser cluster recover DIR") {
			t.Errorf("%s ended with %d:\n%s", nodes[i].Name, code, output)
		}
	}
	f = f.renewFromArchive(t)
	if got := f.want(t, cmdutil.ExitOK, "", "state", "restore", "planner"); got.stdout != "newest" {
		t.Errorf("%q came back", got.stdout)
	}
}

// awaitMarks waits until node i has recorded, in the file "marks" of its data directory, that every
// peer has received all committed log entries.
func (f *testCluster) awaitMarks(t *testing.T, i int) {
	t.Helper()
	committed := decode[cmdutil.StatusView](t, f.want(t, cmdutil.ExitOK, "", "cluster", "status", "-o", "json").stdout).CommitIndex
	for late := time.Now().Add(cmdtest.CommandTimeout); ; time.Sleep(50 * time.Millisecond) {
		text, err := os.ReadFile(filepath.Join(f.Nodes()[i].Dir, "marks"))
		if err != nil {
			t.Fatal(err)
		}
		behind, found := false, regexp.MustCompile(`"index":(\d+)`).FindAllStringSubmatch(string(text), -1)
		for _, mark := range found {
			index, err := strconv.ParseUint(mark[1], 10, 64)
			behind = behind || err != nil || index < committed
		}
		if len(found) == len(f.Nodes())-1 && !behind {
			return
		}
		if time.Now().After(late) {
			t.Fatalf("entry %d is committed, and %s remembers %s", committed, f.Nodes()[i].Name, text)
		}
	}
}

// followManual follows docs/recovery.md, with node i as the only survivor. It runs the commands of
// steps 3 and 4, and stops and starts the nodes itself, without systemd. It moves the
// survivor's old data to the folder "lost", and checks that saves can be extracted from it.
func (f *testCluster) followManual(t *testing.T, i int) {
	t.Helper()
	manual, err := os.ReadFile("../../docs/recovery.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(manual), "\n## 3. ")
	section, _, _ = strings.Cut(section, "\n## 5. ")
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	last := f.Nodes()[i]
	lines := shellLines(strings.NewReplacer("sudo hawser ", "", "/var/lib/hawser", last.Dir).Replace(section))
	if len(lines) != 2 {
		t.Fatalf("the manual has %d commands", len(lines))
	}
	var output string
	for step, line := range lines {
		output = f.want(t, cmdutil.ExitOK, "", documentedWords(line)...).stdout
		if step == 0 && !strings.Contains(output, " --in-place\n") {
			t.Errorf("the output does not suggest the manual's next command:\n%s", output)
		}
		if !strings.Contains(output, "lost: ") {
			t.Errorf("the output does not report what may be lost:\n%s", output)
		}
	}
	_, cluster, _ := strings.Cut(output, "of the new cluster ")
	cluster, _, _ = strings.Cut(cluster, "\n")
	_, old, _ := strings.Cut(output, "The old data is in ")
	old, _, _ = strings.Cut(old, ". Delete")
	lost := filepath.Join(f.dir, "lost")
	if err := os.Rename(old, lost); err != nil {
		t.Fatal(err)
	}
	f.want(t, cmdutil.ExitOK, "", "recover", "archive", filepath.Join(t.TempDir(), "lost.hawser"), "--data-dir", lost)
	if err := f.Start(i); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	if err := f.Ready(ctx, i); err != nil {
		t.Fatal(err)
	}
	f.want(t, cmdutil.ExitOK, "begins now", "state", "save", "newcomer", "--cluster", cluster) // the new cluster accepts writes before the other nodes rejoin
	for j, n := range f.Nodes() {
		if j == i {
			continue
		}
		if err := errors.Join(os.Rename(n.Dir, n.Dir+".old"), f.Start(j)); err != nil {
			t.Fatal(err)
		}
	}
	f.waitReady(t)
}

// renewFromArchive saves an archive from the newest node, restores it into a new cluster, and
// returns that cluster.
func (f *testCluster) renewFromArchive(t *testing.T) *testCluster {
	t.Helper()
	rescue := filepath.Join(f.dir, "rescue.hawser")
	if got := f.want(t, cmdutil.ExitOK, "", "snapshot", "save", rescue, "--all-namespaces", "--stale"); !strings.Contains(got.stderr, "stale: ") {
		t.Errorf("it does not say that it is stale: %s", got.stderr)
	}
	f = f.renew(t)
	if got := f.want(t, cmdutil.ExitUnavailable, "begins anew", "state", "save", "newcomer", "--timeout", "1s"); !strings.Contains(got.stderr, "waits for its archive") {
		t.Errorf("a program that comes too early is told %q", got.stderr)
	}
	f.want(t, cmdutil.ExitOK, "", "snapshot", "restore", rescue, "--continues", "archive")
	return f
}

// renew stops all nodes, moves their data directories aside, and starts them as a new cluster that
// waits for an archive.
func (f *testCluster) renew(t *testing.T) *testCluster {
	t.Helper()
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	for _, n := range f.Nodes() {
		if err := os.Rename(n.Dir, n.Dir+".old"); err != nil {
			t.Fatal(err)
		}
	}
	next := startClusterWith(t, t.TempDir(), f.Nodes(), nil, "--await-archive")
	next.dir = f.dir
	return next
}
