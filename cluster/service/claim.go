// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Acquire implements hawserv1.CoordinationServer.
func (s *Service) Acquire(ctx context.Context, r *hawserv1.AcquireRequest) (*hawserv1.AcquireResponse, error) {
	name, err := wire.ResourceFromProto(r.GetResource())
	if err != nil {
		return nil, err
	}
	id, err := wire.LeaseFromProto(r.GetLease())
	if err != nil {
		return nil, err
	}
	c := &claim.Acquire{
		Resource: name, Lease: id, Priority: r.GetPriority(), Capacity: r.GetCapacity(), NoWait: r.GetNoWait(), Generation: r.GetGeneration(),
	}
	return execute(ctx, s, r, "acquire", name.String(), c, func(h *hawserv1.Header, result fsm.Result) *hawserv1.AcquireResponse {
		g := result.Grant
		resp := &hawserv1.AcquireResponse{
			Header: h, Granted: g.Granted, Token: g.Token, Seen: g.Seen, BaseEpoch: g.BaseEpoch, Position: uint32(g.Position),
		}
		if g.Head != nil {
			resp.Head = wire.VersionToProto(*g.Head)
		}
		if g.Granted && name.Kind == hawser.ResourceClaim {
			resp.Quarantined = s.isQuarantinedNow(name.Name)
		}
		return resp
	})
}

// Release implements hawserv1.CoordinationServer.
func (s *Service) Release(ctx context.Context, r *hawserv1.ReleaseRequest) (*hawserv1.ReleaseResponse, error) {
	name, err := wire.ResourceFromProto(r.GetResource())
	if err != nil {
		return nil, err
	}
	id, err := wire.LeaseFromProto(r.GetLease())
	if err != nil {
		return nil, err
	}
	c := &claim.Release{Resource: name, Lease: id, Token: r.GetToken(), Generation: r.GetGeneration()}
	return routeCommand(ctx, s, command[*hawserv1.ReleaseResponse]{
		request: r, op: "release", key: name.String(), Command: c,
		before: func(b *Backend) { c.Ranking = b.Leases.Ranking(name) },
		answer: func(h *hawserv1.Header, result fsm.Result) *hawserv1.ReleaseResponse {
			return &hawserv1.ReleaseResponse{Header: h, Released: result.Released}
		},
	})
}

// Handover implements hawserv1.CoordinationServer.
func (s *Service) Handover(ctx context.Context, r *hawserv1.HandoverRequest) (*hawserv1.HandoverResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	if why := wire.TextProblem(r.GetTo(), hawser.MaxInstance); why != "" || r.GetTo() == "" {
		return nil, invalid("hand over", agent, "the target instance %s", cmp.Or(why, "is missing"))
	}
	c := &claim.EndClaim{Agent: agent, Epoch: r.GetEpoch(), To: r.GetTo(), Reason: r.GetReason(), Generation: r.GetGeneration()}
	if err := checkReason("hand over", agent, r.GetReason(), false); err != nil {
		return nil, err
	}
	return execute(ctx, s, r, "hand over", agent.String(), c, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.HandoverResponse {
		return &hawserv1.HandoverResponse{Header: h}
	})
}

// Unclaim implements hawserv1.CoordinationServer.
func (s *Service) Unclaim(ctx context.Context, r *hawserv1.UnclaimRequest) (*hawserv1.UnclaimResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	if err := checkReason("unclaim", agent, r.GetReason(), false); err != nil {
		return nil, err
	}
	c := &claim.EndClaim{Agent: agent, Epoch: r.GetEpoch(), Unclaim: true, Reason: r.GetReason(), Generation: r.GetGeneration()}
	return execute(ctx, s, r, "unclaim", agent.String(), c, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.UnclaimResponse {
		return &hawserv1.UnclaimResponse{Header: h}
	})
}

// These are the intervals at which Observe polls a resource, whose queue can change without an
// event. A waiter's stream polls less often, because there may be many waiters and each learns of
// its own grant through an event.
const (
	observePollInterval = 200 * time.Millisecond
	waiterPollInterval  = 2 * time.Second
)

// Observe implements hawserv1.CoordinationServer. It is served locally.
func (s *Service) Observe(r *hawserv1.ObserveRequest, stream grpc.ServerStreamingServer[hawserv1.ObserveResponse]) error {
	ctx := stream.Context()
	name, err := wire.ResourceFromProto(r.GetResource())
	if err != nil {
		return err
	}
	var of hawser.LeaseID
	if len(r.GetLease()) > 0 {
		if of, err = wire.LeaseFromProto(r.GetLease()); err != nil {
			return err
		}
	}
	b, view, err := s.view(ctx, r.GetRead())
	if err != nil {
		return err
	}
	sub, err := b.Hub.Subscribe(watch.Filter{
		Namespace: name.Name.Namespace, Name: name.Name.Name, Lease: of,
		Kinds: []hawser.EventKind{
			hawser.EventClaimGranted, hawser.EventClaimEnded, hawser.EventLockGranted, hawser.EventLockEnded, hawser.EventAgentDeleted,
		},
	}, view.Info().Revision)
	if err != nil {
		closeView(view)
		return err
	}
	defer sub.Close()
	every := observePollInterval
	if !of.IsZero() {
		every = waiterPollInterval
	}
	var last *hawserv1.ObserveResponse
	changes := notifier{sub: sub, pollInterval: every}
	for {
		info := view.Info()
		resp, err := b.observed(view, name, of)
		closeView(view)
		if err != nil {
			return err
		}
		if last == nil || !proto.Equal(last.GetHold(), resp.GetHold()) || !proto.Equal(last.GetHolding(), resp.GetHolding()) {
			if err := stream.Send(resp); err != nil {
				return wire.FromStatus(err)
			}
			last = resp
		}
		if b, view, err = s.await(ctx, &changes, info); err != nil {
			return err
		}
	}
}

func (b *Backend) observed(view *fsm.View, name hawser.Resource, of hawser.LeaseID) (*hawserv1.ObserveResponse, error) {
	resp := &hawserv1.ObserveResponse{Header: b.headerOf(view)}
	if of.IsZero() {
		holding, _, err := view.Claims().Holding(name)
		resp.Holding = wire.HoldingToProto(holding)
		return resp, err
	}
	hold, err := view.Claims().Hold(name, of)
	if err != nil {
		return nil, err
	}
	resp.Hold = &hawserv1.Hold{State: holdStates[hold.State], Token: hold.Token, Reason: hold.Reason, Seen: hold.Seen}
	if hold.Head != nil {
		resp.Hold.Head = wire.VersionToProto(*hold.Head)
	}
	return resp, nil
}

var holdStates = [...]hawserv1.Hold_State{
	claim.HoldNone: hawserv1.Hold_STATE_NONE, claim.HoldQueued: hawserv1.Hold_STATE_QUEUED,
	claim.HoldGranted: hawserv1.Hold_STATE_HELD, claim.HoldEnded: hawserv1.Hold_STATE_ENDING,
}

// Holdings implements hawserv1.CoordinationServer.
func (s *Service) Holdings(ctx context.Context, r *hawserv1.HoldingsRequest) (*hawserv1.HoldingsResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	kind := enum[hawser.ResourceKind](r.GetKind())
	if kind != hawser.ResourceClaim && kind != hawser.ResourceLock {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "holdings", Msg: "the resource kind must be claim or lock"}
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.HoldingsResponse, error) {
		list := page{kind: pageHoldings, generation: q.Info().Generation, scope: kind.String() + "\x00" + namespace + "\x00" + prefix}
		name := func(x hawser.Holding) string { return x.Resource.Name.Name }
		items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(after string, limit int) ([]hawser.Holding, error) {
			return mergeLists(q.node.Access.Parts(ctx, namespace, prefix), limit, func(part string) ([]hawser.Holding, error) {
				return q.Claims().Holdings(kind, namespace, part, after, limit)
			}, name)
		}, wire.HoldingToProto, name)
		return &hawserv1.HoldingsResponse{Header: q.header, Holdings: items, NextPageToken: next}, err
	})
}
