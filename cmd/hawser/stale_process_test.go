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
	f := cmdtest.StartCluster(t, 3)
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
	f.Want(t, cmdutil.ExitOK, "", "agent", "fork", "crew/3", "fork")
	want["fork"] = want["crew/3"]
	f.Want(t, cmdutil.ExitOK, "", "agent", "delete", "crew/9")
	delete(want, "crew/9")

	j := keepJournal(t, c)
	j.more(t, 1)
	leader := f.Leader(t)
	if err := f.Process((leader + 1) % 3).Kill(); err != nil {
		t.Fatal(err)
	}
	j.more(t, 20) // these saves need the acknowledgement of the node that will survive
	if err := f.Process(leader).Kill(); err != nil {
		t.Fatal(err)
	}
	j.stop()

	f.FollowManual(t, (leader+2)%3)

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
	f := cmdtest.StartCluster(t, 3)
	nodes := f.Nodes()
	for i, state := range []string{"first", "second"} {
		f.Want(t, cmdutil.ExitOK, state, "state", "save", "planner")
		ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
		defer cancel()
		if err := f.Process(i).Stop(ctx); err != nil {
			t.Fatal(err)
		}
		copyPrivately(t, nodes[i].Dir, nodes[i].Dir+".backup")
		if err := f.Start(i); err != nil {
			t.Fatal(err)
		}
		f.WaitReady(t)
	}
	f.Want(t, cmdutil.ExitOK, "newest", "state", "save", "planner")
	awaitMarks(t, f, 2)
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
	f = renewFromArchive(t, f)
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "planner"); got.Stdout != "newest" {
		t.Errorf("%q came back", got.Stdout)
	}
}

// awaitMarks waits until node i has recorded, in the file "marks" of its data directory, that every
// peer has received all committed log entries.
func awaitMarks(t *testing.T, f *cmdtest.Cluster, i int) {
	t.Helper()
	committed := cmdtest.Decode[cmdutil.StatusView](t, f.Want(t, cmdutil.ExitOK, "", "cluster", "status", "-o", "json").Stdout).CommitIndex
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

// renewFromArchive saves an archive from the newest node, restores it into a new cluster, and
// returns that cluster.
func renewFromArchive(t *testing.T, f *cmdtest.Cluster) *cmdtest.Cluster {
	t.Helper()
	rescue := filepath.Join(f.Dir, "rescue.hawser")
	if got := f.Want(t, cmdutil.ExitOK, "", "snapshot", "save", rescue, "--all-namespaces", "--stale"); !strings.Contains(got.Stderr, "stale: ") {
		t.Errorf("it does not say that it is stale: %s", got.Stderr)
	}
	f = renewCluster(t, f)
	if got := f.Want(t, cmdutil.ExitUnavailable, "begins anew", "state", "save", "newcomer", "--timeout", "1s"); !strings.Contains(got.Stderr, "waits for its archive") {
		t.Errorf("a program that comes too early is told %q", got.Stderr)
	}
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", rescue, "--continues", "archive")
	return f
}

// renewCluster stops all nodes, moves their data directories aside, and starts them as a new cluster that
// waits for an archive.
func renewCluster(t *testing.T, f *cmdtest.Cluster) *cmdtest.Cluster {
	t.Helper()
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	for _, n := range f.Nodes() {
		if err := os.Rename(n.Dir, n.Dir+".old"); err != nil {
			t.Fatal(err)
		}
	}
	next := cmdtest.StartClusterWith(t, t.TempDir(), f.Nodes(), nil, "--await-archive")
	next.Dir = f.Dir
	return next
}
