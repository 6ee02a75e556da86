// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

// maxHops is the max number of leader redirects that one join round follows.
const maxHops = 8

const (
	// firstBackoff is the delay after the first failed attempt to join. The delay doubles up to
	// maxBackoff, with jitter.
	firstBackoff = 250 * time.Millisecond
	maxBackoff   = 5 * time.Second
	// reportInterval is the interval between two log lines that explain why a node is waiting.
	reportInterval = 5 * time.Second
)

// JoinConfig configures a [Joiner]. Zero durations select the defaults.
type JoinConfig struct {
	Self         datadir.Address
	FeatureLevel uint32
	// Addresses are the peer addresses to ask, in this order.
	Addresses []string
	Dialer    Dialer
	Store     datadir.Store
	Logger    *slog.Logger
	// AttemptTimeout is the timeout of one call. The default is 10 s, because the leader must
	// commit a configuration change.
	AttemptTimeout time.Duration
}

// Joiner asks the members of a cluster to add this node as a standby.
type Joiner struct {
	cfg     JoinConfig
	waiting atomic.Pointer[string]
}

// NewJoiner returns a joiner. Errors match hawser.ErrInvalid.
func NewJoiner(cfg JoinConfig) (*Joiner, error) {
	if err := datadir.CheckAddress(cfg.Self); err != nil {
		return nil, err
	}
	addrs := make([]string, 0, len(cfg.Addresses))
	for _, addr := range cfg.Addresses {
		canonical, err := datadir.CanonicalAddress(addr)
		if err != nil {
			return nil, err
		}
		if canonical != cfg.Self.Peer {
			addrs = append(addrs, canonical)
		}
	}
	if len(addrs) == 0 || len(addrs) > datadir.MaxMembers {
		return nil, hawser.Errorf(hawser.CodeInvalid, "join", "", "requires 1 to %d peer addresses of other nodes, got %d", datadir.MaxMembers, len(addrs))
	}
	cfg.Addresses = addrs
	return newJoiner(cfg), nil
}

func newJoiner(cfg JoinConfig) *Joiner {
	cfg.AttemptTimeout = orDefault(cfg.AttemptTimeout, 10*time.Second)
	cfg.Logger = orDiscard(cfg.Logger)
	return &Joiner{cfg: cfg}
}

// Run retries until the node has joined, and returns nil once that is durable. It returns
// immediately if the node already belongs to a cluster. Raft must not run during the call. Run
// returns ctx's error when ctx is done, and a *halt.Error if the response cannot be stored.
func (j *Joiner) Run(ctx context.Context) error {
	report := newReporter(j.cfg.Logger, reportInterval, "joining the cluster")
	for backoff := firstBackoff; ; backoff = min(2*backoff, maxBackoff) {
		if !j.cfg.Store.State().ClusterID.IsZero() {
			return nil
		}
		problems, err := j.round(ctx, j.cfg.Addresses, func(_ datadir.ClusterID, accept func() error) error { return accept() })
		if err == nil && problems == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		waiting := strings.Join(problems, "; ")
		j.waiting.Store(&waiting)
		report.log(waiting)
		if !async.Sleep(ctx, jitter(backoff)) {
			return ctx.Err()
		}
	}
}

// Waiting returns the reason why the last round failed, or "".
func (j *Joiner) Waiting() string {
	if s := j.waiting.Load(); s != nil {
		return *s
	}
	return ""
}

// round makes one attempt to join: it calls each address once, following redirects to the leader.
// It returns the problem with each address, or nil if the node has joined. Any error is a
// *halt.Error. round passes to wrap the function that stores the cluster's response, and wrap must
// run that function.
func (j *Joiner) round(ctx context.Context, addrs []string, wrap func(datadir.ClusterID, func() error) error) ([]string, error) {
	var problems []string
	asked := map[string]bool{}
	queue := append([]string(nil), addrs...)
	for hops := 0; len(queue) > 0; {
		addr := queue[0]
		queue = queue[1:]
		if asked[addr] {
			continue
		}
		asked[addr] = true
		resp, err := j.ask(ctx, addr)
		if err == nil && resp.GetLeaderAddress() != "" {
			leader, badAddr := datadir.CanonicalAddress(resp.GetLeaderAddress())
			if hops++; badAddr == nil && hops <= maxHops {
				queue = append([]string{leader}, queue...) // ask the leader next
			}
			problems = append(problems, fmt.Sprintf("%s redirects to the leader at %s", addr, resp.GetLeaderAddress()))
			continue
		}
		if err == nil {
			err = j.accept(resp, wrap)
		}
		if err == nil {
			return nil, nil
		}
		if _, stop := errors.AsType[*halt.Error](err); stop {
			return nil, err
		}
		problems = append(problems, fmt.Sprintf("%s: %v", addr, err))
	}
	return problems, nil
}

func (j *Joiner) ask(ctx context.Context, addr string) (*peerpb.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, j.cfg.AttemptTimeout)
	defer cancel()
	return j.cfg.Dialer.Join(ctx, addr, &peerpb.JoinRequest{
		Node: &peerpb.Node{Id: j.cfg.Self.ID, PeerAddress: j.cfg.Self.Peer}, FeatureLevel: j.cfg.FeatureLevel,
	})
}

// accept persists that the node has joined the cluster.
func (j *Joiner) accept(resp *peerpb.JoinResponse, wrap func(datadir.ClusterID, func() error) error) error {
	id, ok := datadir.ClusterIDFromBytes(resp.GetClusterId())
	if !ok || resp.GetGeneration() == 0 || len(resp.GetMembers()) > datadir.MaxMembers {
		return errors.New("malformed response")
	}
	members := addressesOf(resp.GetMembers())
	return wrap(id, func() error {
		err := j.cfg.Store.Update(func(s *datadir.State) error {
			switch {
			case !s.ClusterID.IsZero() && s.ClusterID != id:
				return fmt.Errorf("node %s belongs to cluster %s, not %s", s.Node, s.ClusterID.Short(), id.Short())
			case s.Refuses(id):
				return fmt.Errorf("node %s has abandoned cluster %s to bootstrap another cluster; start the node with an empty data directory", s.Node, id.Short())
			case s.Promise != nil && s.Promise.ClusterID != id:
				s.Refuse(s.Promise.ClusterID)
				s.Promise = nil
			}
			s.ClusterID, s.Generation = id, resp.GetGeneration()
			s.Learn(members...)
			return nil
		})
		if err == nil {
			j.cfg.Logger.Info("joined the cluster", "cluster", id.String(), "members", len(members))
		}
		return err
	})
}

// addressesOf returns the nodes that have a valid id and address.
func addressesOf(nodes []*peerpb.Node) []datadir.Address {
	var known []datadir.Address
	for _, n := range nodes {
		if a := (datadir.Address{ID: n.GetId(), Peer: n.GetPeerAddress()}); datadir.CheckAddress(a) == nil {
			known = append(known, a)
		}
	}
	return known
}

func orDefault(d, def time.Duration) time.Duration {
	if d <= 0 {
		return def
	}
	return d
}

func orDiscard(l *slog.Logger) *slog.Logger {
	if l == nil {
		return slog.New(slog.DiscardHandler)
	}
	return l
}

// jitter returns a random duration within 25% of d.
func jitter(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

// reporter logs the reason for a wait once per interval. It logs a changed reason sooner, but at
// most once per second.
type reporter struct {
	logger *slog.Logger
	every  time.Duration
	what   string
	last   string
	at     time.Time
}

func newReporter(logger *slog.Logger, every time.Duration, what string) *reporter {
	return &reporter{logger: logger, every: every, what: what}
}

func (r *reporter) log(waiting string) {
	changed := waiting != r.last && time.Since(r.at) >= time.Second
	if waiting == "" || !r.at.IsZero() && !changed && time.Since(r.at) < r.every {
		return
	}
	r.last, r.at = waiting, time.Now()
	r.logger.Info("waiting for cluster membership", "what", r.what, "for", waiting)
}
