// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package releases

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// belowFloor is the commit of a release below the floor, 0.8.0.
const belowFloor = "4852edbd"

// logTail is the number of bytes in which a test looks for a line of a node's log.
const logTail = 1 << 20

// heldCluster is a cluster of one release, whose nodes can restart with other programs and holds.
type heldCluster struct {
	*cmdtest.Cluster
	holds [nodes]string
}

func programOf(t *testing.T, commit string) string {
	t.Helper()
	testutil.Trial(t)
	if *programs == "" {
		t.Skip("make suite NAME=old-data runs it")
	}
	return filepath.Join(*programs, "hawser-"+commit)
}

// startAt starts a cluster of a release, waits for that release's level, and saves an agent.
func startAt(t *testing.T, commit string, level uint32) *heldCluster {
	t.Helper()
	program, dir := programOf(t, commit), t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	cmdtest.NoError(t, err)
	c := &heldCluster{}
	c.Cluster = cmdtest.StartClusterOf(t, program, dir, plan, func(i int) []string {
		return []string{"env", "HAWSER_HOLD_UPGRADE=" + c.holds[i]}
	})
	cmdtest.Await(t, "the cluster has its release's level", func() bool { return c.FeatureLevel(t) == level })
	c.Want(t, 0, "first", "state", "save", "a")
	return c
}

func (c *heldCluster) restart(t *testing.T, i int, program, hold string) {
	t.Helper()
	cmdtest.NoError(t, c.Process(i).Kill())
	c.holds[i] = hold
	c.Use(i, program)
	cmdtest.NoError(t, c.Start(i))
}

// ask runs a command of the checkout's program against node i.
func (c *heldCluster) ask(t *testing.T, i int, args ...string) cmdtest.Result {
	t.Helper()
	return cmdtest.Execute(t, cmdtest.Program(t), "", []string{"HAWSER_ENDPOINTS=" + c.Endpoints()[i]}, args...)
}

// wantStepDown makes the new node 0 the leader, and checks that it hands the cluster back at the same level.
func (c *heldCluster) wantStepDown(t *testing.T) {
	t.Helper()
	level, other := c.FeatureLevel(t), c.Nodes()[1].Name
	cmdtest.Await(t, "the new node names an older member", func() bool {
		got := c.ask(t, 0, "cluster", "status")
		return strings.Contains(got.Stdout, "an earlier version runs on "+other)
	})
	cmdtest.Await(t, "the new node has refused to lead", func() bool {
		c.Hawser(t, "", "cluster", "transfer", c.Nodes()[0].Name) // fails if the node hands back at once
		return regexp.MustCompile("cannot begin to lead.*" + other).MatchString(c.Process(0).Tail(logTail))
	})
	c.Want(t, 0, "second", "state", "save", "a", "--overwrite", "--timeout", "1m")
	for i := range nodes {
		if !c.Process(i).Running() {
			t.Fatalf("node %d has exited", i+1)
		}
	}
	if got := c.FeatureLevel(t); got != level {
		t.Fatalf("the level has risen from %d to %d", level, got)
	}
}

// wantUpgraded checks that the cluster reaches the newest level with its data.
func (c *heldCluster) wantUpgraded(t *testing.T, state string) {
	t.Helper()
	c.Bin = cmdtest.Program(t)
	c.WaitReady(t)
	cmdtest.Await(t, "the cluster has the newest level", func() bool { return c.FeatureLevel(t) == fsm.MaxLevel })
	c.WantState(t, "a", state)
}

// Claim: a rolling upgrade that skips a release harms nothing. A hold is refused, a new leader hands
// over to an old member, and new clients say what to do. Stopping all nodes completes the upgrade.
func TestFloor_SkippedRelease(t *testing.T) {
	c := startAt(t, belowFloor, fsm.MinLevel-1)
	if got := c.ask(t, 1, "state", "restore", "a"); got.Code == 0 || !strings.Contains(got.Stderr, "upgrade all nodes before their clients") {
		t.Errorf("a new client at an old node: %+v", got)
	}
	c.restart(t, 0, cmdtest.Program(t), "manual")
	<-c.Process(0).Done()
	if code := c.Process(0).ExitCode(); code != halt.Directory.ExitCode() {
		t.Fatalf("with a hold: exit code %d", code)
	}
	c.restart(t, 0, c.Bin, "")
	c.WaitReady(t)

	c.restart(t, 0, cmdtest.Program(t), "")
	c.wantStepDown(t)
	cmdtest.NoError(t, c.KillAll())
	for i := range nodes {
		c.restart(t, i, cmdtest.Program(t), "")
	}
	c.wantUpgraded(t, "second")
}

// Claim: a new node does not end the hold of the previous release's own upgrade. It serves once that
// upgrade is finished.
func TestFloor_EarlierHold(t *testing.T) {
	c := startAt(t, belowFloor, fsm.MinLevel-1)
	c.Bin = programOf(t, compat.Previous(t))
	for i := range nodes {
		c.restart(t, i, c.Bin, "manual")
		c.WaitReady(t)
	}
	c.restart(t, 0, cmdtest.Program(t), "")
	c.wantStepDown(t)
	cmdtest.Await(t, "the earlier upgrade is finished", func() bool {
		c.Hawser(t, "", "cluster", "finish-upgrade") // it also reports that the leader is older than a member
		return c.FeatureLevel(t) == fsm.MinLevel
	})
	for i := 1; i < nodes; i++ {
		c.WaitReady(t)
		c.restart(t, i, cmdtest.Program(t), "")
	}
	c.wantUpgraded(t, "second")
}

// Claim: a cluster of the previous release keeps its hold even if its nodes have never flushed their
// state, and do not know which entries are committed. They then look like a new cluster until they
// have applied their logs.
func TestFloor_UnappliedLog(t *testing.T) {
	c := startAt(t, compat.Previous(t), fsm.MinLevel)
	cmdtest.NoError(t, c.KillAll())
	for i, n := range c.Nodes() {
		cmdtest.NoError(t, os.Remove(filepath.Join(n.Dir, "committed")))
		c.restart(t, i, cmdtest.Program(t), "manual")
	}
	c.WaitReady(t)
	if level := c.FeatureLevel(t); level != fsm.MinLevel {
		t.Fatalf("level %d", level)
	}
	c.restart(t, 0, c.Bin, "")
	c.WaitReady(t)
	c.WantState(t, "a", "first")
}

// Claim: a new client refuses a folder's old node, and the manual's commands replace that node.
func TestFloor_Folder(t *testing.T) {
	old, dir := programOf(t, belowFloor), t.TempDir()
	page := string(compat.Read(t, "../../docs/upgrade.md"))
	stop := regexp.MustCompile("(?s)```sh\n(pid=.*?)```").FindStringSubmatch(page)[1]
	stopNode := func() {
		command := exec.Command("bash", "-ec", stop) //nolint:noctx // it also runs in a cleanup
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
	run := func(program, stdin string, args ...string) cmdtest.Result {
		return cmdtest.Execute(t, program, stdin, []string{"HAWSER_ENDPOINTS=file:" + filepath.Join(dir, "agents.hawser")}, args...)
	}
	if got := run(old, "first", "state", "save", "a"); got.Code != 0 {
		t.Fatalf("%+v", got)
	}
	t.Cleanup(stopNode)
	if got := run(cmdtest.Program(t), "", "state", "restore", "a"); got.Code == 0 || !strings.Contains(got.Stderr, "upgrade") {
		t.Errorf("at the old node: %+v", got)
	}
	stopNode()
	if got := run(cmdtest.Program(t), "", "state", "restore", "a"); got.Stdout != "first" {
		t.Errorf("at the new node: %+v", got)
	}
}
