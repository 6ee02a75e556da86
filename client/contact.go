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

// contactPatience is how long the first calls wait for endpoints that do not answer, while
// fewer than half do.
const contactPatience = 2 * time.Second

// contact settles which cluster the client belongs to, before its first call. With several
// endpoints it is the cluster of most of them, not of the one that answers first. hasty is
// for calls about the nodes, which people make while most nodes are down. round counts the
// calls to contact before this one.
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
	if !c.router.cluster().IsZero() || len(endpoints) == 1 { // then the first answer says it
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
	case votes == 0 && b.answered: // by nodes that wait to found or to join a cluster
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
		return nil // an answer has said it meanwhile
	}
	for _, a := range b.answers {
		_ = c.admit(a.endpoint, a.header) // which logs those of another cluster
	}
	if d != nil {
		c.cfg.Logger.Warn("few endpoints answer; until more do, or Config.Cluster names the cluster, the client makes nothing new in theirs",
			"cluster", first.String(), "answer", votes, "endpoints", len(endpoints), "silent", d.silent)
		c.goSome(c.settleDoubt)
	}
	return nil
}

// census holds the endpoints' answers to the question which cluster they belong to.
type census struct {
	asked int
	// names: they have more than one address or name between them.
	names bool
	// answers are those of nodes that belong to a cluster.
	answers []answer
	// silent are the endpoints without an answer; answered says that some node has answered,
	// silence why the last of the others has not, and errs why each.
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

// askAll asks all endpoints until most of them belong to one cluster, or ctx ends.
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

// count returns the cluster with the most votes, how many it has, and the most that another
// one has.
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

// tally counts the votes of each cluster: its nodes that answer, and silent endpoints that
// it alone has for members. A cluster gets the votes of the one that it continues.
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

// doubt returns why the client may be wrong to take a cluster with so many votes for its own;
// nil if it has most of them, or one name stands for all endpoints.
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

// generation returns that of a cluster.
func (b *census) generation(id wire.ClusterID) (generation uint64) {
	for _, a := range b.answers {
		if a.cluster() == id {
			generation = max(generation, a.header.GetGeneration())
		}
	}
	return generation
}

// tie returns the error for a draw: as many endpoints belong to one cluster as to another.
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
