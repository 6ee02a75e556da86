// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// contactPatience is how long the first calls wait for more endpoints while fewer than half have
// responded.
const contactPatience = 2 * time.Second

// contact determines the client's cluster before its first call. With several endpoints, it chooses
// the cluster of the majority rather than that of the first responder. round is the number of
// earlier attempts. If hasty is set, contact does not wait for more endpoints; calls about nodes
// set it, because operators make them while most nodes are down.
func (c *conn) contact(ctx context.Context, round int, hasty bool) error {
	if !c.router.cluster().IsZero() {
		return nil
	}
	select {
	case c.contacting <- struct{}{}:
		defer func() { <-c.contacting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	endpoints := c.router.configured()
	if !c.router.cluster().IsZero() || len(endpoints) == 1 { // with one endpoint, the first response decides
		return nil
	}
	if c.contacted.IsZero() {
		c.contacted = time.Now()
	}
	ctx, cancel := context.WithTimeout(ctx, baseAttempt<<min(round, 6))
	defer cancel()
	b := askAll(ctx, endpoints)
	first, votes, second := b.count()
	switch {
	case votes == 0 && b.answered: // the nodes have yet to bootstrap or join a cluster
		return nil
	case votes == 0 && !slices.ContainsFunc(b.errs, func(err error) bool { return !isLasting(err) }):
		return &lastingError{b.silence}
	case votes == 0:
		return b.silence
	case votes == second:
		return wire.ToStatus(b.tie(), wire.Leader{})
	case 2*votes < len(endpoints) && !hasty && time.Since(c.contacted) < contactPatience:
		return wire.ToStatus(&hawser.Error{
			Code: hawser.CodeUnavailable, Op: "first contact",
			Msg: fmt.Sprintf("%d of %d endpoints answer for a cluster", votes, len(endpoints)), Err: wire.FromStatus(b.silence),
		}, wire.Leader{})
	}
	d := b.doubt(first, votes)
	if !c.router.settle(first, d) {
		return nil // a concurrent response has already decided
	}
	for _, a := range b.answers {
		_ = c.admit(a.endpoint, a.header) // logs the endpoints of other clusters
	}
	if d != nil {
		c.cfg.Logger.Warn("few endpoints answer; until more do, or Config.Cluster names the cluster, the client makes nothing new in theirs",
			"cluster", first.String(), "answer", votes, "endpoints", len(endpoints), "silent", d.silent)
		c.goSome(c.settleDoubt)
	}
	return nil
}

// census holds the results of asking every endpoint for its cluster id.
type census struct {
	asked int
	// names is set if the endpoints do not all share one address or host name.
	names bool
	// answers holds the responses of the nodes that belong to a cluster.
	answers []answer
	// silent lists the endpoints that did not respond, errs holds their errors, and silence is the
	// last of those errors. answered is set if any node responded.
	silent   []*endpoint
	answered bool
	silence  error
	errs     []error
}

type answer struct {
	endpoint *endpoint
	header   *hawserv1.Header
	members  []*hawserv1.Member
}

func (a answer) cluster() wire.ClusterID { return wire.ClusterFromProto(a.header.GetClusterId()) }

// askAll queries all endpoints concurrently. It returns when a majority belongs to one cluster, all
// queries have finished, or ctx ends.
func askAll(ctx context.Context, endpoints []*endpoint) *census {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	type reply struct {
		answer
		err error
	}
	replies := make(chan reply, len(endpoints))
	b := &census{asked: len(endpoints)}
	for _, e := range endpoints {
		b.names = b.names || e.address != endpoints[0].address
		asking.Go(func() {
			resp, err := askStatus(ctx, e)
			replies <- reply{answer{e, resp.GetHeader(), resp.GetMembers()}, err}
		})
	}
	for range endpoints {
		r := <-replies
		if r.err != nil {
			b.silence, b.silent, b.errs = r.err, append(b.silent, r.endpoint), append(b.errs, r.err)
			continue
		}
		b.answered = true
		if !r.cluster().IsZero() {
			b.answers = append(b.answers, r.answer)
		}
		if b.votes(r.cluster()) > len(endpoints)/2 {
			break
		}
	}
	return b
}

// count returns the cluster with the most votes, its votes, and the votes of the runner-up.
func (b *census) count() (first wire.ClusterID, votes, second int) {
	for id, n := range b.tally() {
		if n > votes {
			first, votes, second = id, n, votes
		} else {
			second = max(second, n)
		}
	}
	return first, votes, second
}

func (b *census) votes(id wire.ClusterID) int { return b.tally()[id] }

// tally counts the votes for each cluster. A cluster gets one vote for each of its responding
// nodes, and for each silent endpoint that no other cluster lists as a member. It also gets the
// votes of a cluster that it replaces.
func (b *census) tally() map[wire.ClusterID]int {
	successor := map[wire.ClusterID]wire.ClusterID{}
	for _, a := range b.answers {
		if before := wire.ClusterFromProto(a.header.GetContinues()); !before.IsZero() {
			successor[before] = a.cluster()
		}
	}
	all, members := map[wire.ClusterID]int{}, map[string]map[wire.ClusterID]bool{}
	for _, a := range b.answers {
		id := a.cluster()
		if after, ok := successor[id]; ok {
			id = after
		}
		all[id]++
		for _, m := range a.members {
			if members[m.GetClientAddress()] == nil {
				members[m.GetClientAddress()] = map[wire.ClusterID]bool{}
			}
			members[m.GetClientAddress()][id] = true
		}
	}
	for _, e := range b.silent {
		if of := members[e.address]; len(of) == 1 {
			for id := range of {
				all[id]++
			}
		}
	}
	return all
}

// doubt returns the details of an unconfirmed choice of cluster id. It returns nil if votes is a
// majority, or if all endpoints share one name.
func (b *census) doubt(id wire.ClusterID, votes int) *doubt {
	if 2*votes > b.asked || !b.names {
		return nil
	}
	d := &doubt{cluster: id, votes: votes, endpoints: b.asked}
	for _, e := range b.silent {
		d.silent = append(d.silent, e.address)
	}
	for _, a := range b.answers {
		if a.cluster() != id {
			d.foreign = append(d.foreign, a.endpoint.address)
		}
	}
	slices.Sort(d.silent)
	slices.Sort(d.foreign)
	return d
}

// generation returns the highest generation that the nodes of cluster id reported.
func (b *census) generation(id wire.ClusterID) (generation uint64) {
	for _, a := range b.answers {
		if a.cluster() == id {
			generation = max(generation, a.header.GetGeneration())
		}
	}
	return generation
}

// tie returns the error for a tie between two clusters.
func (b *census) tie() error {
	var belong []string
	for _, a := range b.answers {
		belong = append(belong, fmt.Sprintf("%s to %s", a.endpoint.address, a.cluster()))
	}
	slices.Sort(belong)
	return &hawser.Error{
		Code: hawser.CodeWrongCluster, Op: "first contact",
		Msg: "the endpoints belong to different clusters, " + strings.Join(belong, ", ") + "; take those of the other cluster out",
	}
}
