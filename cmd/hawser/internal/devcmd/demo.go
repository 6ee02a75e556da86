// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

const (
	demoNodes = 3
	demoSteps = 60
	// demoTimeout limits each call of the demo. It is many times longer than a failover.
	demoTimeout = time.Minute
)

// DemoCommand returns the "hawser demo" command.
func DemoCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "demo", Usage: "kill the leader of a local cluster while an agent saves, and check every version",
		Description: `Starts three nodes and saves the history of an agent step by step. Halfway
through, the demo kills the leader (kill -9) and keeps saving. It restores every version
and checks its SHA-256. Then it restarts the killed node and reads every version through
that node. It kills the process that owns the agent, and another process takes over. It
kills the coordinator of a transfer, which still commits. It adds a standby and kills a
voter: gossip reports the failure, and the leader promotes the standby, after 3 s instead
of the usual 30 s. Finally it stops all nodes, and inspects a snapshot offline.
The history is synthetic, or the files 0001.json,
0002.json, ... of a directory. Fails if a single byte differs.

Examples:
   hawser demo
   hawser demo --steps 20`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "states", Usage: "save the states in `DIR` instead of a synthetic history"},
			&cli.IntFlag{Name: "steps", Usage: "save at most `N` versions", DefaultText: "all files, or 60 synthetic versions"},
			&cli.Uint64Flag{Name: "seed", Value: 1, Usage: "generate the synthetic history from `SEED`"},
			&cli.StringFlag{Name: flagCoordinate, Hidden: true, Usage: "only begin the demo's transfer at `ADDRESSES`"},
		},
		Action: func(c *cli.Context) error {
			if c.IsSet(flagCoordinate) {
				return coordinate(c.Context, strings.Split(c.String(flagCoordinate), ","))
			}
			states, err := demoHistory(c.String("states"), c.Int("steps"), c.Uint64("seed"))
			if err != nil {
				return err
			}
			dir, remove, err := localDir("")
			if err != nil {
				return err
			}
			return errors.Join(runDemo(c.Context, env.Stdout, dir, states), remove())
		},
	}
}

// runDemo starts a cluster in dir and runs the demo on it.
func runDemo(ctx context.Context, out io.Writer, dir string, states [][]byte) error {
	nodes, err := localcluster.PlanFree(dir, demoNodes+1) // the last node is the standby
	if err != nil {
		return err
	}
	local, err := newLocalCluster(dir, nodes, demoNodes, append(OwnUserArguments(ctx), "--"+cmdutil.FlagDemo)...)
	if err != nil {
		return err
	}
	started := time.Now()
	if err := StartLocalCluster(ctx, local); err != nil {
		return errors.Join(err, local.KillAll())
	}
	cmdutil.Notef(out, "%d nodes are ready after %s\n", demoNodes, milliseconds(time.Since(started)))
	conn, err := client.Dial(client.Config{Endpoints: local.Endpoints(), RequestTimeout: demoTimeout, Logger: cmdutil.NoLog()})
	if err != nil {
		return errors.Join(err, local.KillAll())
	}
	d := &demo{local: local, dir: dir, out: out, conn: conn, agent: conn.Agent("demo/researcher"), states: states}
	if err := errors.Join(d.run(ctx), conn.Close(), StopLocalCluster(ctx, local)); err != nil {
		return err
	}
	return d.inspectOffline(ctx)
}

// demo holds the state of one run, in which the leader is killed while an agent saves.
type demo struct {
	local  *localcluster.Cluster
	dir    string
	out    io.Writer
	conn   *client.Client
	agent  *client.Agent
	states [][]byte

	saved  []hawser.Version // the version that was saved for each element of states
	killed int              // index of the killed node
}

func (d *demo) run(ctx context.Context) error {
	before, err := d.save(ctx, len(d.states)/2)
	if err != nil {
		return err
	}
	if err := d.killLeader(ctx); err != nil {
		return err
	}
	after, err := d.save(ctx, len(d.states))
	if err != nil {
		return err
	}
	cmdutil.Notef(d.out, "saved %d versions in total; longest time between two acknowledged saves: %s without a failure, %s with the leader killed\n",
		len(d.saved), milliseconds(before), milliseconds(after))
	if err := d.check(ctx, d.conn, "through the cluster"); err != nil {
		return err
	}
	if err := d.restart(ctx); err != nil {
		return err
	}
	if err := d.takeOver(ctx); err != nil {
		return err
	}
	if err := d.transfer(ctx); err != nil {
		return err
	}
	if err := d.replaceVoter(ctx); err != nil {
		return err
	}
	return d.saveSnapshot(ctx)
}

// save saves the next states, up to but excluding the index until. It returns the longest wait for
// an acknowledgement.
func (d *demo) save(ctx context.Context, until int) (time.Duration, error) {
	var longest time.Duration
	last := time.Now()
	for len(d.saved) < until {
		i := len(d.saved)
		v, err := d.agent.Save(ctx, d.states[i], client.ContentType("application/json"), client.Label("step", fmt.Sprint(i+1)))
		if err != nil {
			return 0, fmt.Errorf("save step %d: %w", i+1, err)
		}
		if v.Number != uint64(i+1) {
			return 0, fmt.Errorf("step %d was saved as version %d: a save was not executed exactly once", i+1, v.Number)
		}
		d.saved = append(d.saved, v)
		longest = max(longest, time.Since(last))
		last = time.Now()
	}
	return longest, nil
}

func (d *demo) killLeader(ctx context.Context) error {
	s, err := d.conn.Cluster().Status(ctx)
	if err != nil {
		return err
	}
	for i, n := range d.local.Nodes() {
		if n.Client != s.LeaderAddress {
			continue
		}
		d.killed = i
		cmdutil.Notef(d.out, "saved %d versions; kill -9 of the leader, %s (process %d)\n", len(d.saved), n.Name, d.local.Process(i).PID())
		return d.local.Process(i).Kill()
	}
	return fmt.Errorf("node %s reports the leader %q at %q, which is not a node of the demo", s.Self.ID, s.Leader, s.LeaderAddress)
}

// check restores every version and compares it with the saved state.
func (d *demo) check(ctx context.Context, conn *client.Client, how string) error {
	agent := conn.Agent(d.agent.ID().Name)
	var wrong []error
	var bytes int
	for i, state := range d.states {
		restored, err := agent.Restore(ctx, client.AtVersion(uint64(i+1)))
		if err != nil {
			return fmt.Errorf("restore version %d %s: %w", i+1, how, err)
		}
		bytes += len(restored.State)
		if err := cmdutil.CompareState(state, restored.State, d.saved[i]); err != nil {
			wrong = append(wrong, fmt.Errorf("version %d %s: %w", i+1, how, err))
		}
	}
	if len(wrong) > 0 {
		return errors.Join(wrong...)
	}
	cmdutil.Notef(d.out, "restored all %d versions %s, %d bytes: every SHA-256 matches\n", len(d.states), how, bytes)
	return nil
}

// restart restarts the killed node and reads all versions through that node only.
func (d *demo) restart(ctx context.Context) error {
	node := d.local.Nodes()[d.killed]
	started := time.Now()
	if err := d.local.Start(d.killed); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := d.local.Ready(waiting, d.killed); err != nil {
		return fmt.Errorf("restart of the killed node: %w", err)
	}
	cmdutil.Notef(d.out, "restarted %s; it was ready after %s\n", node.Name, milliseconds(time.Since(started)))
	conn, err := client.Dial(client.Config{Endpoints: []string{node.Client}, RequestTimeout: demoTimeout, Logger: cmdutil.NoLog()})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := caughtUp(waiting, conn, d.saved[len(d.saved)-1]); err != nil {
		return fmt.Errorf("%s: %w", node.Name, err)
	}
	return d.check(ctx, conn, "through the restarted "+node.Name)
}

// caughtUp returns an error unless the node that conn is connected to has version v. It uses a
// stale read, so that the node does not forward the call.
func caughtUp(ctx context.Context, conn *client.Client, v hawser.Version) error {
	found, err := conn.Agent(v.Agent.Name).ShowVersion(ctx, v.Number, client.MinRevision(v.Revision))
	if err != nil {
		return fmt.Errorf("version %d is missing after the restart: %w", v.Number, err)
	}
	if found.SHA256 != v.SHA256 {
		return fmt.Errorf("version %d has SHA-256 %s after the restart, expected %s", v.Number, found.SHA256, v.SHA256)
	}
	return nil
}

func milliseconds(d time.Duration) string { return fmt.Sprintf("%d ms", d.Milliseconds()) }

// demoHistory returns the states in dir in numeric order, or a synthetic history if dir is empty.
// It returns at most steps states. If steps is 0, it returns all files, or demoSteps synthetic
// states.
func demoHistory(dir string, steps int, seed uint64) ([][]byte, error) {
	if steps < 0 || steps == 1 {
		return nil, cmdutil.UsageErrorf("--steps %d: must be at least 2, because the leader is killed between two steps", steps)
	}
	if dir == "" {
		if steps == 0 {
			steps = demoSteps
		}
		return slices.Collect(loadgen.GenerateTrace(seed, steps)), nil
	}
	var states [][]byte
	for state, err := range loadgen.LoadTrace(dir) {
		if err != nil {
			return nil, err
		}
		states = append(states, state)
		if len(states) == steps {
			break
		}
	}
	if len(states) < 2 {
		return nil, fmt.Errorf("%s contains %s, but at least 2 are needed", dir, cmdutil.Plural(len(states), "state"))
	}
	return states, nil
}

// demoTTL is short to keep the demo quick.
const demoTTL = time.Second

// takeOver starts a process that owns the agent, kills it, and lets another instance take over.
func (d *demo) takeOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	active, err := d.startOwner()
	if err != nil {
		return err
	}
	defer func() {
		_ = active.Process.Kill() // the process is still running only after an early return
		_ = active.Wait()
	}()
	passive, err := client.Dial(client.Config{Endpoints: d.local.Endpoints(), Instance: "passive", Logger: cmdutil.NoLog()})
	if err != nil {
		return err
	}
	defer func() { _ = passive.Close() }()
	agent := passive.Agent(d.agent.ID().Name)
	owned, err := d.await(ctx, func(h hawser.Holding) bool { return len(h.Holders) == 1 })
	if err != nil {
		return err
	}
	var claim *client.Claim
	claimed := make(chan error, 1)
	go func() {
		var err error
		claim, err = agent.Claim(ctx, client.TTL(demoTTL))
		claimed <- err
	}()
	if _, err := d.await(ctx, func(h hawser.Holding) bool { return h.Waiting == 1 }); err != nil {
		return errors.Join(err, join(cancel, claimed))
	}
	cmdutil.Notef(d.out, "%q owns the agent, %q waits; kill -9 of the owner (process %d)\n", owned.Holders[0].Instance, "passive", active.Process.Pid)
	killed := time.Now()
	if err := active.Process.Kill(); err != nil {
		return errors.Join(err, join(cancel, claimed))
	}
	if err := <-claimed; err != nil {
		return err
	}
	v, err := claim.Save(ctx, []byte("gone on by the passive"))
	if err != nil {
		return err
	}
	cmdutil.Notef(d.out, "%q took over the agent at version %d and saved version %d %s after the kill (time to live %s)\n",
		"passive", claim.Head().Number, v.Number, milliseconds(time.Since(killed)), demoTTL)
	_, err = d.agent.Save(ctx, []byte("too late"), client.Overwrite(), client.WithFence(owned.Holders[0].Token))
	if !errors.Is(err, hawser.ErrFenced) {
		return fmt.Errorf("a save with the fence of the killed owner: %w", errors.Join(errNotFenced, err))
	}
	cmdutil.Notef(d.out, "a save with the fence of the killed owner was refused\n")
	return claim.Release(ctx)
}

var errNotFenced = errors.New("was not refused as fenced")

func join(cancel func(), claimed <-chan error) error {
	cancel()
	return <-claimed
}

// startOwner starts a process that claims the agent and runs until it is killed.
func (d *demo) startOwner() (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	name := d.agent.ID().Name
	owner := exec.Command(self, "agent", "run", name, "--instance", "active", "--ttl", demoTTL.String(), "--", self, "watch", "--name", name)
	owner.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(d.local.Endpoints(), ","))
	return owner, owner.Start()
}

// await waits until the agent's owner and waiters satisfy the predicate, and returns them.
func (d *demo) await(ctx context.Context, is func(hawser.Holding) bool) (hawser.Holding, error) {
	for h, err := range d.agent.Observe(ctx) {
		if err != nil || is(h) {
			return h, err
		}
	}
	return hawser.Holding{}, ctx.Err()
}
