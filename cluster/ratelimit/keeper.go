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
)

// Machine is the part of the state machine that a Keeper reads.
type Machine interface {
	Info() fsm.Info
	View() (*fsm.View, error)
}

// subject is an identity or a namespace.
type subject struct{ identity, namespace string }

// Keeper holds the callers of a node to their limits. Safe for concurrent use.
type Keeper struct {
	*ledger
	// onlySaves is set by [Keeper.Forwarded].
	onlySaves bool
}

// ledger has the meters of a node.
type ledger struct {
	machine Machine

	mu sync.Mutex
	// stamp is that of the limits that meters were made for. Guarded by mu.
	stamp  uint64
	meters map[subject]*meter
}

// New returns a Keeper.
func New(m Machine) *Keeper { return &Keeper{ledger: &ledger{machine: m}} }

// Forwarded returns the Keeper for calls that other nodes forward. It counts only saves, in the meters
// of k, so that the leader counts every save of an agent.
func (k *Keeper) Forwarded() *Keeper { return &Keeper{ledger: k.ledger, onlySaves: true} }

// of returns the meters for a call, none where there are no limits.
func (k *Keeper) of(ctx context.Context, method string, req any) ([]*meter, error) {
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

// loadLocked reads the limits. Who has the same as before keeps what was measured.
func (k *Keeper) loadLocked(stamp uint64) error {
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

// Taken is a call that the limits of its caller have counted.
type Taken struct {
	// meters have counted the call, and savers have counted the saves in req.
	meters, savers []*meter
	req            any
}

// Take counts a call, or refuses it. A nil Keeper has no limits.
func (k *Keeper) Take(ctx context.Context, method string, req any) (Taken, error) {
	meters, err := k.of(ctx, method, req)
	if len(meters) == 0 {
		return Taken{}, err
	}
	if err := takeSaves(meters, req); err != nil { // first, so that an agent in a loop uses no requests of its crew
		return Taken{}, err
	}
	if k.onlySaves {
		return Taken{savers: meters, req: req}, nil
	}
	if err := take(meters, size(req)); err != nil {
		giveBackSaves(meters, req)
		return Taken{}, err
	}
	return Taken{meters: meters, savers: meters, req: req}, nil
}

// Answer counts the answer to the call.
func (t Taken) Answer(resp any) {
	if len(t.meters) > 0 {
		charge(t.meters, size(resp))
	}
}

// Undo has the call not count, because the client repeats it in another way.
func (t Taken) Undo() {
	giveBack(t.meters)
	giveBackSaves(t.savers, t.req)
}

// Stream makes a streaming call within the limits. Its first message says what it is about. A
// stream that carries calls is free, because each call in it is counted.
func (k *Keeper) Stream(stream grpc.ServerStream, method string, handle func(grpc.ServerStream) error) error {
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

// limitedStream counts what a stream moves. One goroutine receives. Another one may send, also before
// the first message has come.
type limitedStream struct {
	grpc.ServerStream
	keeper *Keeper
	method string
	begun  bool
	close  func()
	meters atomic.Pointer[[]*meter] // nil until the first message has passed
}

// RecvMsg implements grpc.ServerStream.
func (s *limitedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err //nolint:wrapcheck // gRPC reads it
	}
	if s.begun {
		return s.pay(m)
	}
	s.begun = true
	taken, err := s.keeper.Take(s.Context(), s.method, m)
	if err != nil {
		return err
	}
	closed, err := open(taken.meters)
	if err != nil {
		taken.Undo()
		return err
	}
	s.close = closed
	s.meters.Store(&taken.meters)
	return nil
}

// pay charges a message, and waits for as long as that is over the limits.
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
	return s.ServerStream.SendMsg(m) //nolint:wrapcheck // gRPC reads it
}
