// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// upgrade moves a cluster from the previous version to the version under test. First, only some of
// the nodes switch to the new version. Those nodes then roll back to the old version. Finally, all
// nodes upgrade one by one. The last step is irreversible: once no node runs the old version, the
// cluster may raise its feature level, and the old version then refuses to run.
func upgrade() Fault {
	return Fault{Name: "upgrade", Previous: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		program := r.Other()
		switch {
		case program == r.Previous:
			return notInjected("all nodes already run the new version")
		case r.Size() < 2:
			return notInjected("no other node would keep the old version")
		}
		order := rng.Perm(r.Size())
		first, wentBack := order[:1+rng.IntN(r.Size()-1)], 0
		ctx, cancel := context.WithTimeout(ctx, healTime)
		defer cancel()
		for _, i := range first {
			if r.Stuck(i) {
				continue // another fault is affecting the node, so it is upgraded later
			}
			if err := r.Switch(ctx, i, program); err != nil {
				return ActiveFault{}, err
			}
		}
		finish := func(ctx context.Context) error {
			for _, i := range first {
				if !r.Runs(i, program) {
					continue
				}
				if err := switchVersion(ctx, r, i, r.Previous); err != nil {
					return err
				}
				wentBack++
			}
			for _, i := range order {
				if err := switchVersion(ctx, r, i, program); err != nil {
					return err
				}
			}
			r.Settle(program)
			return awaitFeatureLevel(ctx, r)
		}
		proof := func() error {
			for i := range r.Size() {
				if !r.Runs(i, program) {
					return fmt.Errorf("%s does not run %s", names([]int{i}), program)
				}
			}
			if wentBack == 0 {
				return errors.New("no node was downgraded")
			}
			return nil
		}
		what := fmt.Sprintf("%s are upgraded to %s and downgraded, then all nodes are upgraded", names(first), program)
		return ActiveFault{What: what, Heal: restart(r, order...), Finish: finish, Proof: proof}, nil
	}}
}

// awaitFeatureLevel waits until the cluster has raised its feature level to the level that all nodes
// support, because the new features are untested until then. It returns early if a node is
// permanently down, which holds the level back until another fault replaces the node.
func awaitFeatureLevel(ctx context.Context, r *testcluster.Cluster) error {
	for {
		for i := range r.Size() {
			if r.Refuses(i) {
				return nil
			}
		}
		s, err := r.Status(ctx, 0)
		known := uint32(0)
		for _, m := range s.Members {
			if known == 0 || m.FeatureLevel < known {
				known = m.FeatureLevel
			}
		}
		if err == nil && known > 0 && s.FeatureLevel >= known {
			return nil
		}
		if !async.Sleep(ctx, 200*time.Millisecond) {
			return &testcluster.BehaviorError{What: fmt.Sprintf("all nodes support feature level %d, but the cluster stays at %d", known, s.FeatureLevel), Err: errors.Join(err, ctx.Err())}
		}
	}
}

// switchVersion restarts node i with program, unless it already runs that program, and waits until the
// node serves.
func switchVersion(ctx context.Context, r *testcluster.Cluster, i int, program string) error {
	if r.Runs(i, program) {
		return nil
	}
	if err := r.Switch(ctx, i, program); err != nil {
		return err
	}
	if err := r.Ready(ctx, i); err != nil && !r.Refuses(i) {
		return &testcluster.BehaviorError{What: fmt.Sprintf("%s does not serve with %s", names([]int{i}), program), Err: err}
	}
	return nil
}
