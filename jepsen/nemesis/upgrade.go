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

// upgrade takes a cluster of the previous version to the one under test: some nodes,
// not all, go on with the new program and serve beside the old ones; they go back, and
// only then do all change over, one by one. From there is no way back: the cluster may
// raise its feature level as soon as no node is old, and an old program then refuses.
func upgrade() Fault {
	return Fault{Name: "upgrade", Previous: true, Inject: func(ctx context.Context, r *testcluster.Rig, rng *rand.Rand) (Injury, error) {
		program := r.Other()
		switch {
		case program == r.Previous:
			return nothing("all nodes have the new version already")
		case r.Size() < 2:
			return nothing("there is no other node that keeps the old version")
		}
		order := rng.Perm(r.Size())
		first, wentBack := order[:1+rng.IntN(r.Size()-1)], 0
		ctx, cancel := context.WithTimeout(ctx, healTime)
		defer cancel()
		for _, i := range first {
			if r.Stuck(i) {
				continue // another fault has it; its turn comes later
			}
			if err := r.Switch(ctx, i, program); err != nil {
				return Injury{}, err
			}
		}
		finish := func(ctx context.Context) error {
			for _, i := range first {
				if !r.Runs(i, program) {
					continue
				}
				if err := goOver(ctx, r, i, r.Previous); err != nil {
					return err
				}
				wentBack++
			}
			for _, i := range order {
				if err := goOver(ctx, r, i, program); err != nil {
					return err
				}
			}
			r.Settle(program)
			return levelled(ctx, r)
		}
		proof := func() error {
			for i := range r.Size() {
				if !r.Runs(i, program) {
					return fmt.Errorf("%s does not run %s", names([]int{i}), program)
				}
			}
			if wentBack == 0 {
				return errors.New("no node went back")
			}
			return nil
		}
		what := fmt.Sprintf("%s go on with %s, then back, then all", names(first), program)
		return Injury{What: what, Heal: restart(r, order...), Finish: finish, Proof: proof}, nil
	}}
}

// levelled waits until the cluster has switched on what all nodes know: until then
// nothing uses it, and the upgrade shows less than it should. It stays where it is while a
// node is down for good, which another fault then replaces.
func levelled(ctx context.Context, r *testcluster.Rig) error {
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
			return &testcluster.ShownError{What: fmt.Sprintf("all nodes know feature level %d, and the cluster stays at %d", known, s.FeatureLevel), Err: errors.Join(err, ctx.Err())}
		}
	}
}

// goOver starts a node with a program, unless it runs it, and waits until it serves.
func goOver(ctx context.Context, r *testcluster.Rig, i int, program string) error {
	if r.Runs(i, program) {
		return nil
	}
	if err := r.Switch(ctx, i, program); err != nil {
		return err
	}
	if err := r.Ready(ctx, i); err != nil && !r.Refuses(i) {
		return &testcluster.ShownError{What: fmt.Sprintf("%s does not serve with %s", names([]int{i}), program), Err: err}
	}
	return nil
}
