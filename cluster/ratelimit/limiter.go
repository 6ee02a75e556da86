// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Machine is the part of the state machine that a Limiter reads.
type Machine interface {
	Info() fsm.Info
	View() (*fsm.View, error)
}

// subject is the identity or the namespace to which a set of rate limits applies.
type subject struct{ identity, namespace string }

// Limiter enforces the rate limits of a node's callers. It is safe for concurrent use.
type Limiter struct {
	*meterSet
	// onlySaves restricts the Limiter to the per-agent save limit. [Limiter.Forwarded] sets it.
	onlySaves bool
}

// meterSet holds the usage counters of all rate limits on a node.
type meterSet struct {
	machine Machine

	mu sync.Mutex
	// stamp identifies the revision of the stored limits from which the field meters was built. It
	// is guarded by mu.
	stamp  uint64
	meters map[subject]*meter
}

// New returns a Limiter that enforces the limits stored in m.
func New(m Machine) *Limiter { return &Limiter{meterSet: &meterSet{machine: m}} }

// Forwarded returns the Limiter for calls that other nodes forward. That Limiter counts only saves.
// It shares its counters with k, so that the leader counts every save of an agent.
func (k *Limiter) Forwarded() *Limiter { return &Limiter{meterSet: k.meterSet, onlySaves: true} }

// metersFor returns the meters that apply to a call, if any.
func (k *Limiter) metersFor(ctx context.Context, method string, req any) ([]*meter, error) {
	if k == nil || k.onlySaves && len(savesOf(req)) == 0 {
		return nil, nil
	}
	stamp := k.machine.Info().Limits
	if stamp == 0 || strings.HasPrefix(method, "/"+hawserv1.Cluster_ServiceDesc.ServiceName+"/") {
		return nil, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stamp != stamp {
		if err := k.loadLocked(stamp); err != nil {
			return nil, err
		}
	}
	var found []*meter
	for _, s := range []subject{{identity: auth.From(ctx).Identity}, {namespace: namespaceOf(req)}} {
		if m := k.meters[s]; m != nil {
			found = append(found, m)
		}
	}
	return found, nil
}

// loadLocked reloads the limits. An identity or namespace whose limits are unchanged keeps its
// usage counters.
func (k *Limiter) loadLocked(stamp uint64) error {
	v, err := k.machine.View()
	if err != nil {
		return err
	}
	limited, err := quota.All(v.Snap)
	if err = errors.Join(err, v.Close()); err != nil {
		return err
	}
	meters := make(map[subject]*meter, len(limited))
	for _, l := range limited {
		s := subject{l.Identity, l.Namespace}
		if meters[s] = k.meters[s]; meters[s] == nil || meters[s].limits != l.Limits {
			meters[s] = newMeter(l)
		}
	}
	k.stamp, k.meters = stamp, meters
	return nil
}

// namespaceOf returns the namespace that a request is about, "" for none.
func namespaceOf(req any) string {
	var namespace string
	switch r := req.(type) {
	case interface{ GetAgent() *hawserv1.Agent }:
		namespace = r.GetAgent().GetNamespace()
	case interface{ GetNamespace() string }:
		namespace = r.GetNamespace()
	case *hawserv1.SaveAllRequest:
		if len(r.GetSaves()) > 0 {
			namespace = r.GetSaves()[0].GetAgent().GetNamespace()
		}
	case *hawserv1.SavePartsRequest:
		namespace = r.GetSave().GetAgent().GetNamespace()
	default:
		return ""
	}
	if namespace == "" {
		return hawser.DefaultNamespace
	}
	return namespace
}

func size(message any) int {
	m, ok := message.(proto.Message)
	if !ok {
		return 0
	}
	return proto.Size(m)
}

// Reservation records a call that was counted against its caller's limits.
type Reservation struct {
	// meters lists the rate limits against which the call was counted. savers lists the rate limits
	// against which the saves in req were counted.
	meters, savers []*meter
	req            any
	requests       int
}

// Take counts a call against the caller's limits, or rejects the call if it exceeds a limit. A nil
// Limiter has no limits.
func (k *Limiter) Take(ctx context.Context, method string, req any) (Reservation, error) {
	meters, err := k.metersFor(ctx, method, req)
	if len(meters) == 0 {
		return Reservation{}, err
	}
	if err := takeSaves(meters, req); err != nil { // check saves first, so that a looping agent cannot use up the shared request limit
		return Reservation{}, err
	}
	if k.onlySaves {
		return Reservation{savers: meters, req: req}, nil
	}
	requests := requestsIn(ctx, req)
	if err := take(meters, requests, size(req)); err != nil {
		refundSaves(meters, req)
		return Reservation{}, err
	}
	return Reservation{meters: meters, savers: meters, req: req, requests: requests}, nil
}

// requestsIn returns the number of requests for which a call counts. A voting session counts only its ballots,
// because its other requests are not the program's.
func requestsIn(ctx context.Context, req any) (n int) {
	if r, ok := req.(*hawserv1.ExchangeVotesRequest); ok {
		for _, m := range r.GetMessages() {
			if m.GetBallot() != nil {
				n++
			}
		}
		return n
	}
	if wire.IsCounted(ctx) {
		return 0
	}
	return 1
}

// Answer counts the size of the call's response against the traffic limits.
func (t Reservation) Answer(resp any) {
	if len(t.meters) > 0 {
		charge(t.meters, size(resp))
	}
}

// Undo removes the call from the rate limit counts, for example because the client will retry it as
// a separate call.
func (t Reservation) Undo() {
	refund(t.meters, t.requests)
	refundSaves(t.savers, t.req)
}

// Stream runs a streaming call within the limits. The first message determines which limits apply.
// A stream that multiplexes calls is exempt, because each call in it is counted.
func (k *Limiter) Stream(stream grpc.ServerStream, method string, handle func(grpc.ServerStream) error) error {
	if k == nil || k.onlySaves && method != hawserv1.State_SaveParts_FullMethodName ||
		k.machine.Info().Limits == 0 || method == hawserv1.Calls_Exchange_FullMethodName {
		return handle(stream)
	}
	s := &limitedStream{ServerStream: stream, keeper: k, method: method}
	defer func() {
		if s.close != nil {
			s.close()
		}
	}()
	return handle(s)
}

// limitedStream counts the traffic of a stream. One goroutine may receive while another sends, even
// before the first message has arrived.
type limitedStream struct {
	grpc.ServerStream
	keeper *Limiter
	method string
	begun  bool
	close  func()
	meters atomic.Pointer[[]*meter] // the limits that apply to the stream; nil until its first message has been admitted
}

// RecvMsg implements grpc.ServerStream.
func (s *limitedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err //nolint:wrapcheck // gRPC inspects the error
	}
	if s.begun {
		return s.pay(m)
	}
	s.begun = true
	slot, err := s.keeper.Open(s.Context(), s.method, m)
	if err != nil {
		return err
	}
	s.close = slot.Close
	s.meters.Store(&slot.meters)
	return nil
}

// pay counts the size of a message, and then waits until the traffic is within the limits.
func (s *limitedStream) pay(m any) error {
	meters := s.meters.Load()
	if meters == nil {
		return nil
	}
	if d := charge(*meters, size(m)); d != 0 && !async.Sleep(s.Context(), d) {
		return s.Context().Err()
	}
	return nil
}

// SendMsg implements grpc.ServerStream.
func (s *limitedStream) SendMsg(m any) error {
	if err := s.pay(m); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m) //nolint:wrapcheck // gRPC inspects the error
}
