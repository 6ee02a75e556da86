// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/halt"
)

// coordinate bootstraps the cluster if the answers show no problems. It first persists its own
// promise, then collects the promises of all other nodes, and then writes the first configuration.
func (f *Bootstrapper) coordinate(ctx context.Context, answers []answer, problems []string) (bool, error) {
	if len(problems) > 0 {
		f.wait(problems...)
		return false, nil
	}
	promise, err := f.promiseSelf(ctx, answers)
	if _, stop := errors.AsType[*halt.Error](err); stop {
		return false, err
	}
	if err != nil {
		f.wait("this node cannot start the bootstrap: " + err.Error())
		return false, nil //nolint:nilerr // the next bootstrap round retries
	}
	members := make([]*peerpb.Node, len(promise.Members))
	for i, m := range promise.Members {
		members[i] = &peerpb.Node{Id: m.ID, PeerAddress: m.Peer, Voter: true}
	}
	for _, a := range f.ask(ctx, &peerpb.PromiseRequest{
		ClusterId: promise.ClusterID[:], Generation: promise.Generation, StartLine: promise.StartLine, Members: members, Coordinator: f.selfNode(),
	}) {
		switch {
		case a.err != nil:
			problems = append(problems, fmt.Sprintf("%s does not answer: %v", a.addr, a.err))
		case !a.resp.GetGranted():
			problems = append(problems, fmt.Sprintf("%s (%s) rejected the bootstrap request: %s", a.addr, a.resp.GetNode(), a.resp.GetReason()))
		}
	}
	if len(problems) > 0 {
		f.wait(problems...)
		return false, nil
	}
	if err := f.cfg.Replica.Bootstrap(promise.Voters()); err != nil {
		return false, halt.Wrap(halt.Log, "first configuration", err)
	}
	f.cfg.Logger.Info("cluster bootstrapped", "cluster", promise.ClusterID.String(), "voters", promise.Voters())
	return true, datadir.MarkStarted(f.cfg.Store)
}

// promiseSelf persists and returns this node's own promise. It reuses the existing promise
// unless another node has since promised to join a newer cluster.
func (f *Bootstrapper) promiseSelf(ctx context.Context, answers []answer) (*datadir.Promise, error) {
	s := f.cfg.Store.State()
	keep := s.Promise != nil && slices.Equal(s.Promise.StartLine, f.cfg.InitialPeers) && s.Promise.Coordinator == f.cfg.Self
	floor, ids := s.MaxPromised(), map[string]string{f.cfg.Self.Peer: f.cfg.Self.ID}
	for _, a := range answers {
		ids[a.addr] = a.resp.GetNode()
		if id := a.clusterID(); id.Compare(floor) > 0 {
			floor, keep = id, false
		}
	}
	next := &datadir.Promise{StartLine: f.cfg.InitialPeers, Coordinator: f.cfg.Self}
	for _, addr := range f.cfg.InitialPeers {
		next.Members = append(next.Members, datadir.Address{ID: ids[addr], Peer: addr})
	}
	if keep {
		next.ClusterID, next.Generation = s.Promise.ClusterID, s.Promise.Generation
	} else {
		id, err := datadir.NewClusterID(time.Now(), floor, true)
		if err != nil {
			return nil, err
		}
		next.ClusterID, next.Generation = id, uint64(max(time.Now().Unix(), 1))
	}
	if !f.lockPromise(ctx) {
		return nil, ctx.Err()
	}
	defer f.unlockPromise()
	return next, f.promise(ctx, next)
}

// promise persists next in place of any earlier promise. The caller must hold the promise lock.
func (f *Bootstrapper) promise(ctx context.Context, next *datadir.Promise) error {
	return f.switchCluster(ctx, next.ClusterID, func() error {
		if f.cfg.Replica.HasState() {
			return errHasState
		}
		return f.cfg.Store.Update(func(s *datadir.State) error {
			switch {
			case !s.ClusterID.IsZero():
				return fmt.Errorf("belongs to cluster %s", s.ClusterID.Short())
			case s.Promise != nil && s.Promise.ClusterID == next.ClusterID:
			case next.ClusterID.Compare(s.MaxPromised()) <= 0:
				return fmt.Errorf("cluster %s is older than cluster %s, which the node has agreed to bootstrap", next.ClusterID.Short(), s.MaxPromised().Short())
			case s.Promise != nil:
				s.Refuse(s.Promise.ClusterID)
			}
			s.Promise = next.Clone()
			s.Learn(next.Members...)
			return nil
		})
	})
}

// Grant handles a Promise call. caller is the authenticated ServerID of the calling node. A request
// without members only asks for this node's identity. A refusal is a normal response with a reason.
// An error is a *halt.Error, and means that the promise could not be persisted and the node must
// stop.
func (f *Bootstrapper) Grant(ctx context.Context, req *peerpb.PromiseRequest, caller string) (*peerpb.PromiseResponse, error) {
	resp := &peerpb.PromiseResponse{}
	if len(req.GetMembers()) > 0 {
		err := f.tryPromise(ctx, req, caller)
		if _, stop := errors.AsType[*halt.Error](err); stop {
			return nil, err
		}
		resp.Granted = err == nil
		if err != nil {
			resp.Reason = err.Error()
		}
	}
	s := f.cfg.Store.State()
	id, _ := s.Identity()
	resp.Node, resp.StartLine = f.cfg.Self.ID, f.cfg.InitialPeers
	resp.HasState = f.belongs(s)
	if !id.IsZero() {
		resp.ClusterId = id[:]
	}
	return resp, nil
}

// belongs reports whether the node belongs to a cluster, and therefore may not make promises.
func (f *Bootstrapper) belongs(s datadir.State) bool {
	return !s.ClusterID.IsZero() || f.cfg.Replica.HasState()
}

// tryPromise makes the requested promise, or returns the reason for refusing it.
func (f *Bootstrapper) tryPromise(ctx context.Context, req *peerpb.PromiseRequest, caller string) error {
	next, err := f.validateRequest(req, caller)
	if err != nil {
		return err
	}
	if !f.lockPromise(ctx) {
		return errors.New("another bootstrap request is in progress")
	}
	defer f.unlockPromise()
	s := f.cfg.Store.State()
	switch {
	case f.belongs(s):
		return errors.New("already belongs to a cluster")
	case s.Promise != nil && s.Promise.Equal(next):
		return nil
	case s.Refuses(next.ClusterID), next.ClusterID.Compare(s.MaxPromised()) < 0:
		return fmt.Errorf("has agreed to bootstrap the newer cluster %s, and rejects cluster %s", s.MaxPromised().Short(), next.ClusterID.Short())
	}
	if err := f.dialBack(ctx, next); err != nil {
		return err
	}
	if err := f.promise(ctx, next); err != nil {
		return err
	}
	f.cfg.Logger.Info("agreed to bootstrap a cluster", "cluster", next.ClusterID.String(), "coordinator", next.Coordinator.ID)
	return nil
}

// validateRequest returns the promise that req asks for, or an error if the promise conflicts with this
// node's configuration.
func (f *Bootstrapper) validateRequest(req *peerpb.PromiseRequest, caller string) (*datadir.Promise, error) {
	next, err := promiseFrom(req)
	self := f.cfg.Self
	switch {
	case err != nil:
		return nil, err
	case len(f.cfg.InitialPeers) == 0:
		return nil, errors.New("was started without --bootstrap-expect")
	case !slices.Equal(next.StartLine, f.cfg.InitialPeers):
		return nil, fmt.Errorf("was started with different peer addresses: %s", f.cfg.InitialPeers)
	case next.Coordinator.ID != caller:
		return nil, fmt.Errorf("the request came from %s, not from the coordinator %s", caller, next.Coordinator.ID)
	case next.Coordinator.Peer == self.Peer:
		return nil, errors.New("is itself the coordinator")
	case !slices.Contains(next.Members, self):
		return nil, fmt.Errorf("the initial members do not include %s at %s", self.ID, self.Peer)
	}
	return next, nil
}

func promiseFrom(req *peerpb.PromiseRequest) (*datadir.Promise, error) {
	if len(req.GetMembers()) > datadir.MaxInitialPeers || len(req.GetStartLine()) > datadir.MaxInitialPeers {
		return nil, fmt.Errorf("more than %d initial members", datadir.MaxInitialPeers)
	}
	p := &datadir.Promise{Generation: req.GetGeneration(), StartLine: req.GetStartLine()}
	p.ClusterID, _ = datadir.ClusterIDFromBytes(req.GetClusterId())
	for _, m := range req.GetMembers() {
		p.Members = append(p.Members, datadir.Address{ID: m.GetId(), Peer: m.GetPeerAddress()})
	}
	p.Coordinator = datadir.Address{ID: req.GetCoordinator().GetId(), Peer: req.GetCoordinator().GetPeerAddress()}
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("malformed request: %w", err)
	}
	return p.Clone(), nil
}

// dialBack verifies that the requesting node answers at the coordinator's address, and has durably
// made the same promise itself. The check rejects old requests that were delayed, and requests from
// a coordinator that this node cannot reach.
func (f *Bootstrapper) dialBack(ctx context.Context, next *datadir.Promise) error {
	ctx, cancel := context.WithTimeout(ctx, promiseTimeout)
	defer cancel()
	at := next.Coordinator.Peer
	resp, err := f.cfg.Dialer.Promise(ctx, at, &peerpb.PromiseRequest{StartLine: f.cfg.InitialPeers, Coordinator: f.selfNode()})
	if err != nil {
		return fmt.Errorf("cannot reach the coordinator at %s: %w", at, err)
	}
	id, _ := datadir.ClusterIDFromBytes(resp.GetClusterId())
	switch {
	case resp.GetNode() != next.Coordinator.ID:
		return fmt.Errorf("the node at %s is %s, not the coordinator %s", at, resp.GetNode(), next.Coordinator.ID)
	case id != next.ClusterID:
		return fmt.Errorf("coordinator %s is not bootstrapping cluster %s", resp.GetNode(), next.ClusterID.Short())
	case resp.GetHasState():
		return fmt.Errorf("coordinator %s has already bootstrapped the cluster without this node", resp.GetNode())
	}
	return nil
}
