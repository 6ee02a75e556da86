// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	claims = hawserv1.ResourceKind_RESOURCE_KIND_CLAIM
	locks  = hawserv1.ResourceKind_RESOURCE_KIND_LOCK
)

// resource returns the claim or lock that the request names.
func (in *named) resource(kind hawserv1.ResourceKind) *hawserv1.Resource {
	return &hawserv1.Resource{Kind: kind, Name: wire.AgentToProto(in.id)}
}

type acquireRequest struct {
	named
	Lease    nonce  `query:"lease" required:"true" doc:"the open lease that will hold the claim or lock"`
	Wait     millis `query:"wait_ms" doc:"how long to wait, up to 60000; after a timeout, the lease keeps its place in the queue for the next request"`
	Priority int32  `query:"priority" doc:"waiters with a higher priority are served first"`
}

type lockRequest struct {
	acquireRequest
	Capacity uint64 `query:"capacity" doc:"maximum number of concurrent holders; all holders must pass the same value; default: 1"`
}

type holdAnswer struct {
	Granted  bool              `json:"granted"`
	Fence    jsonview.Fence    `json:"fence" doc:"the value for the Hawser-Fence header; 0 if not granted"`
	Head     uint64            `json:"head" doc:"claims only: the number of the agent's newest version, or 0 for none"`
	Version  *jsonview.Version `json:"version,omitempty" doc:"claims only: the agent's newest version"`
	Position uint32            `json:"position" doc:"number of waiters ahead of this lease"`
	Time     int64             `json:"time_ms,omitempty" doc:"if granted: the cluster time, in milliseconds since 1970"`
	Seen     seen              `json:"-" header:"Hawser-Seen"`

	BaseEpoch   uint64 `json:"base_epoch,omitempty" doc:"claims only: the agent's epoch before its first claim in this cluster"`
	Quarantined *bool  `json:"quarantined,omitempty" doc:"granted claims only: whether the agent is quarantined, so that no program may start it. If the field is absent, read quarantined in the state of the agent recovery/NAME"`
}

func (s *Server) claim(ctx context.Context, in *acquireRequest) (*holdAnswer, error) {
	return s.acquire(ctx, claims, in, 0)
}

func (s *Server) lock(ctx context.Context, in *lockRequest) (*holdAnswer, error) {
	return s.acquire(ctx, locks, &in.acquireRequest, in.Capacity)
}

// acquire requests a claim or a lock, and waits for it if necessary. If the request's wait time is
// zero, the caller does not join the queue of waiters.
func (s *Server) acquire(ctx context.Context, kind hawserv1.ResourceKind, in *acquireRequest, capacity uint64) (*holdAnswer, error) {
	of := in.resource(kind)
	if capacity > hawser.MaxCapacity {
		return nil, invalid("capacity", "must be at most 1000")
	}
	req := &hawserv1.AcquireRequest{Resource: of, Lease: in.Lease[:], Priority: in.Priority, Capacity: uint32(capacity), NoWait: in.Wait == 0}
	waiting, cancel := s.waiting(ctx, in.Wait)
	defer cancel()
	for {
		got, err := callNode(ctx, s.coordination.Acquire, req)
		if err != nil {
			return nil, err
		}
		if got.GetGranted() || waiting.Err() != nil {
			return viewGrant(got), nil
		}
		if err := s.await(waiting, of, in.Lease); err != nil && waiting.Err() == nil {
			return nil, err
		}
	}
}

func viewGrant(got *hawserv1.AcquireResponse) *holdAnswer {
	out := &holdAnswer{Granted: got.GetGranted(), Fence: jsonview.Fence(got.GetToken()), Position: got.GetPosition()}
	if out.Granted {
		out.Seen = seen{hawser.Generation(got.GetHeader().GetGeneration()), got.GetSeen()}
		out.BaseEpoch = got.GetBaseEpoch()
		out.Quarantined = got.Quarantined
		out.Time = got.GetHeader().GetMachineTime().AsTime().UnixMilli()
	}
	if got.GetHead() != nil {
		head := jsonview.OfVersion(wire.VersionFromProto(got.GetHead()))
		out.Head, out.Version = head.Version, &head
	}
	return out
}

// await blocks until a lease is no longer queued for a resource.
func (s *Server) await(ctx context.Context, of *hawserv1.Resource, lease nonce) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.coordination.Observe(ctx, &hawserv1.ObserveRequest{Resource: of, Lease: lease[:]})
	for err == nil {
		var m *hawserv1.ObserveResponse
		if m, err = stream.Recv(); err == nil && m.GetHold().GetState() != hawserv1.Hold_STATE_QUEUED {
			return nil
		}
	}
	// Ignore a deadline error, because the node times out slightly before the deadline of this
	// call.
	if err = wire.FromStatus(err); hawser.CodeOf(err).Retry() == hawser.RetryNever && hawser.CodeOf(err) != hawser.CodeDeadline {
		return err
	}
	async.Sleep(ctx, firstPause) // pause so that the retry reaches the node or its successor
	return ctx.Err()
}

type releaseRequest struct {
	named
	Lease nonce          `query:"lease" required:"true" doc:"the lease that holds or waits for the claim or lock"`
	Fence jsonview.Fence `query:"fence" doc:"the fence of the grant to release; default: the lease's current grant or place in the queue"`
}

func (s *Server) release(ctx context.Context, kind hawserv1.ResourceKind, in *releaseRequest) (*nothing, error) {
	_, err := callNode(ctx, s.coordination.Release, &hawserv1.ReleaseRequest{Resource: in.resource(kind), Lease: in.Lease[:], Token: uint64(in.Fence)})
	return nil, err
}

func (s *Server) unclaim(ctx context.Context, in *releaseRequest) (*nothing, error) {
	return s.release(ctx, claims, in)
}

func (s *Server) unlock(ctx context.Context, in *releaseRequest) (*nothing, error) {
	return s.release(ctx, locks, in)
}

type holdingsRequest struct {
	space
	paged
	Prefix string `query:"prefix" doc:"name prefix, in whole path segments"`
}

type holdingsAnswer struct {
	Holdings []jsonview.Holding `json:"holdings"`
	Next     string             `json:"next" doc:"token for the next page; empty on the last page"`
}

// holdings lists the claims or locks that have holders or waiters.
func (s *Server) holdings(ctx context.Context, kind hawserv1.ResourceKind, in *holdingsRequest) (*holdingsAnswer, error) {
	prefix, err := hawser.NewPrefix(in.Prefix)
	if err != nil {
		return nil, err
	}
	resp, err := callNode(ctx, s.coordination.Holdings, &hawserv1.HoldingsRequest{
		Kind: kind, Namespace: in.client.Namespace(), Prefix: prefix, Limit: uint32(in.size()), PageToken: in.Page, Read: &hawserv1.ReadOptions{},
	})
	if err != nil {
		return nil, err
	}
	return &holdingsAnswer{
		jsonview.All(resp.GetHoldings(), func(h *hawserv1.Holding) jsonview.Holding { return jsonview.OfHolding(wire.HoldingFromProto(h)) }), resp.GetNextPageToken(),
	}, nil
}

func (s *Server) claimList(ctx context.Context, in *holdingsRequest) (*holdingsAnswer, error) {
	return s.holdings(ctx, claims, in)
}

func (s *Server) lockList(ctx context.Context, in *holdingsRequest) (*holdingsAnswer, error) {
	return s.holdings(ctx, locks, in)
}

// holding returns one claim or lock, whether or not it is held.
func (s *Server) holding(ctx context.Context, kind hawserv1.ResourceKind, in *named) (*jsonview.Holding, error) {
	resp, err := callNode(ctx, s.observeOnce, &hawserv1.ObserveRequest{Resource: in.resource(kind), Read: &hawserv1.ReadOptions{}})
	if err != nil {
		return nil, err
	}
	return new(jsonview.OfHolding(wire.HoldingFromProto(resp.GetHolding()))), nil
}

func (s *Server) showClaim(ctx context.Context, in *named) (*jsonview.Holding, error) {
	return s.holding(ctx, claims, in)
}

func (s *Server) showLock(ctx context.Context, in *named) (*jsonview.Holding, error) {
	return s.holding(ctx, locks, in)
}

func (s *Server) observeOnce(ctx context.Context, req *hawserv1.ObserveRequest, opts ...grpc.CallOption) (*hawserv1.ObserveResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.coordination.Observe(ctx, req, opts...)
	if err != nil {
		return nil, err
	}
	return stream.Recv()
}
