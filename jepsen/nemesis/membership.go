// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// transfers repeatedly transfers the leadership to another node.
func transfers() Fault {
	return Fault{Name: "transfers", Inject: func(ctx context.Context, r *testcluster.Cluster, _ *rand.Rand) (ActiveFault, error) {
		conn, err := r.Dial(client.Config{RequestTimeout: 2 * time.Second})
		if err != nil {
			return ActiveFault{}, err
		}
		made := 0
		heal := inBackground(ctx, func(ctx context.Context) error {
			for async.Sleep(ctx, 300*time.Millisecond) {
				calling, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
				if err := conn.Cluster().TransferLeadership(calling, ""); err == nil {
					made++
				}
				cancel()
			}
			return conn.Close()
		})
		proof := evidence(func() bool { return made != 0 }, "no transfer succeeded")
		return ActiveFault{What: "leadership is transferred every 300 ms", Heal: heal, Proof: proof}, nil
	}}
}

// retryDelay is the delay between attempts of a step.
const retryDelay = 100 * time.Millisecond

// addRemove adds a node and promotes it to voter. It then removes either that node or the leader,
// in which case a new node replaces the leader.
func addRemove() Fault {
	return Fault{Name: "add-remove", Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		theLeader, pause := rng.IntN(3) == 0, between(rng, time.Millisecond, time.Second)
		if err := r.Replace(r.Spare()); err != nil {
			return ActiveFault{}, err
		}
		what, leads := names([]int{r.Spare()})+" joins, votes and is removed", -1
		if theLeader {
			if leads = probeLeader(ctx, r); leads >= 0 && leads < r.Size() && r.Risk(leads) {
				what = fmt.Sprintf("%s joins and votes, %s is removed", names([]int{r.Spare()}), r.ID(leads))
			} else {
				leads = -1
			}
		}
		voted, done := false, false
		var all steps = func(ctx context.Context, cluster *client.Cluster) {
			id := awaitMember(ctx, r, cluster, r.Spare())
			if voted = id != "" && retry(ctx, func() error { return cluster.Promote(ctx, id) }); !voted || !async.Sleep(ctx, pause) {
				return
			}
			goes, gone := r.Spare(), id
			if leads >= 0 {
				goes, gone = leads, r.ID(leads)
			}
			r.Removing(goes)
			done = retry(ctx, func() error { return cluster.Remove(ctx, gone, false) })
		}
		stop := inBackground(ctx, func(ctx context.Context) error { return all.run(ctx, r) })
		finish := func(ctx context.Context) error {
			if leads >= 0 {
				defer r.Safe(leads)
			}
			if !done { // other faults blocked the membership changes, so try them again
				later, cancel := context.WithTimeout(ctx, finishTime/3)
				defer cancel()
				if err := all.run(later, r); err != nil {
					return err
				}
			}
			return r.RestoreMembership(ctx)
		}
		proof := evidence(func() bool { return voted }, "the node did not become a voter in time")
		return ActiveFault{What: what, Heal: stop, Finish: finish, Proof: proof}, nil
	}}
}

// steps is a function that makes a sequence of membership changes in a cluster. It stops when ctx
// is done.
type steps func(ctx context.Context, cluster *client.Cluster)

// run runs s on a new connection.
func (s steps) run(ctx context.Context, r *testcluster.Cluster) error {
	conn, err := r.Dial(client.Config{RequestTimeout: 2 * time.Second})
	if err != nil {
		return err
	}
	s(ctx, conn.Cluster())
	return conn.Close()
}

// retry retries step, which other faults may block, until it succeeds. It returns false if ctx is
// done first.
func retry(ctx context.Context, step func() error) bool {
	for step() != nil {
		if !async.Sleep(ctx, retryDelay) {
			return false
		}
	}
	return true
}

// awaitMember waits until the new node at index i is a member, and returns its ID. It returns "" if
// ctx is done first.
func awaitMember(ctx context.Context, r *testcluster.Cluster, cluster *client.Cluster, i int) (id string) {
	retry(ctx, func() error {
		s, err := r.Status(ctx, i)
		if err != nil {
			return err
		}
		members, err := cluster.Members(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(members, func(m client.Member) bool { return m.ID == s.Self.ID }) {
			return fmt.Errorf("%s is not a member yet", s.Self.ID)
		}
		id = s.Self.ID
		return nil
	})
	return id
}
