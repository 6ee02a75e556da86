// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// progressDelay is the time allowed for the other nodes to learn a node's progress.
const progressDelay = 3 * time.Second

// putBack replaces a node's files with an older copy. The node has then lost acknowledged entries,
// so it must refuse to run, and a new node replaces it.
func putBack() Fault {
	return Fault{Name: "put-back-one", Disks: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		i := exposed.choose(ctx, r, rng)[0]
		if !r.Risk(i) {
			return notInjected("another node has lost data or is about to")
		}
		c := &staleCopy{rig: r, node: i, renewals: r.Replacements(i)}
		if err := r.Kill(i); err != nil {
			return ActiveFault{}, err
		}
		var err error
		if c.files, err = r.Copy(i); errors.Is(err, fs.ErrNotExist) {
			r.Safe(i)
			return onlyRestart(r, "the node has no files yet", i)
		} else if err != nil {
			return ActiveFault{}, err
		}
		proof := evidence(func() bool { return c.done }, "the copy was not restored")
		return ActiveFault{
			What: fmt.Sprintf("%s is later reverted to a copy of its current files", names([]int{i})), Heal: restart(r, i),
			Finish: c.finish, Proof: proof, Outcome: func() string { return c.outcome },
		}, nil
	}}
}

// staleCopy is a node whose files were copied, so that a fault can later revert the node to that
// outdated copy.
type staleCopy struct {
	rig      *testcluster.Cluster
	node     int
	files    string
	renewals int
	done     bool
	outcome  string
}

func (c *staleCopy) finish(ctx context.Context) error {
	r := c.rig
	defer r.Safe(c.node)
	defer func() { _ = os.RemoveAll(c.files) }()
	if r.Replacements(c.node) != c.renewals {
		c.outcome = "replaced before"
		return nil
	}
	if r.Refuses(c.node) {
		return r.RestoreMembership(ctx)
	}
	if err := r.Ready(ctx, c.node); err != nil {
		return &testcluster.BehaviorError{What: names([]int{c.node}) + " does not serve again after a copy was made", Err: err}
	}
	first := lastIndex(ctx, r, c.node)
	async.Sleep(ctx, progressDelay)
	last := lastIndex(ctx, r, c.node)
	if (first == 0 || last == 0) && r.Running(c.node) {
		return &testcluster.BehaviorError{What: names([]int{c.node}) + " is ready, but does not report the end of its log"}
	}
	grown := last > first
	defer r.Damaged(c.node)()
	if err := r.PutBack(c.node, c.files); err != nil {
		return err
	}
	c.done = true
	if err := r.Start(c.node); err != nil {
		return err
	}
	err := r.Ready(ctx, c.node)
	switch {
	case !r.Running(c.node):
		c.outcome = fmt.Sprintf("refused (%d)", r.Process(c.node).ExitCode())
		if err := r.Explain(c.node); err != nil {
			return err
		}
	case err != nil:
		return &testcluster.BehaviorError{What: names([]int{c.node}) + " neither serves nor refuses an old copy of its files", Err: err}
	case grown:
		return &testcluster.BehaviorError{What: names([]int{c.node}) + " has forgotten what it acknowledged, and votes"}
	default:
		c.outcome = "nothing was forgotten"
	}
	return r.RestoreMembership(ctx)
}
