// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// bookmarkInterval is the interval at which an idle watch sends its cursor.
const bookmarkInterval = 10 * time.Second

// Watch implements hawserv1.WatchServer. It is served locally.
func (s *Service) Watch(r *hawserv1.WatchRequest, stream grpc.ServerStreamingServer[hawserv1.WatchResponse]) error {
	ctx := stream.Context()
	filter, err := filterOf(r)
	if err != nil {
		return err
	}
	cursor, err := hawser.ParseCursor(r.GetCursor())
	if err != nil {
		return err
	}
	b, err := s.open()
	if err != nil {
		return err
	}
	info := b.Machine.Info()
	if cursor.IsZero() {
		if err := b.linearizable(ctx); err != nil {
			return err
		}
		info = b.Machine.Info()
		cursor = hawser.Cursor{Generation: info.Generation, Revision: info.Revision}
	} else if err := b.waitForCursor(ctx, cursor); err != nil {
		return err
	}
	sub, err := b.Hub.Subscribe(filter, cursor.Revision)
	if err != nil {
		return err
	}
	defer sub.Close()
	// The first message carries the starting cursor.
	if err := stream.Send(&hawserv1.WatchResponse{Header: b.header(info, info.Revision), Cursor: cursor.String()}); err != nil {
		return wire.FromStatus(err)
	}
	return s.deliver(stream, sub, cursor.Generation)
}

// deliver sends events until the watcher disconnects or falls too far behind.
func (s *Service) deliver(
	stream grpc.ServerStreamingServer[hawserv1.WatchResponse], sub *watch.Subscription, generation hawser.Generation,
) error {
	ctx := stream.Context()
	var contact leaderCheck
	for lastSent := time.Now(); ; {
		events, upTo, err := s.nextEvents(ctx, sub, &contact)
		if err != nil {
			return err
		}
		b, err := s.open()
		if err != nil {
			return err
		}
		info := b.Machine.Info()
		if info.Generation != generation {
			return wrongGeneration(generation, info.Generation)
		}
		resp := &hawserv1.WatchResponse{
			Header: b.header(info, info.Revision), Cursor: hawser.Cursor{Generation: generation, Revision: upTo}.String(),
		}
		sees := b.Access.Sees(ctx)
		for _, e := range events {
			if sees == nil || sees(e.Name) {
				resp.Events = append(resp.Events, wire.EventToProto(e))
			}
		}
		if len(events) > 0 && len(resp.GetEvents()) == 0 && time.Since(lastSent) < bookmarkInterval/2 {
			continue // the caller may not see any of these events
		}
		lastSent = time.Now()
		if err := stream.Send(resp); err != nil {
			return wire.FromStatus(err)
		}
	}
}

// nextEvents waits until there are events, or until an idle watch is due to send its cursor (see
// bookmarkInterval).
func (s *Service) nextEvents(ctx context.Context, sub *watch.Subscription, contact *leaderCheck) ([]hawser.Event, hawser.Revision, error) {
	for quiet := time.Duration(0); ; quiet += leaderCheckInterval {
		events, upTo, err := waitEvents(ctx, sub, leaderCheckInterval)
		if err != nil || len(events) > 0 || quiet+leaderCheckInterval >= bookmarkInterval {
			return events, upTo, err
		}
		b, err := s.open()
		if err == nil {
			err = contact.check(b)
		}
		if err != nil {
			return nil, 0, err
		}
	}
}

// waitEvents waits up to timeout for events.
func waitEvents(ctx context.Context, sub *watch.Subscription, timeout time.Duration) ([]hawser.Event, hawser.Revision, error) {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	events, upTo, err := sub.Next(waiting)
	switch {
	case ctx.Err() != nil:
		return nil, 0, context.Cause(ctx)
	case err != nil && errors.Is(err, waiting.Err()):
		err = nil
	}
	return events, upTo, err
}

// waitForCursor waits until this node has caught up with a cursor, which may come from another
// node.
func (b *Backend) waitForCursor(ctx context.Context, cursor hawser.Cursor) error {
	info := b.Machine.Info()
	if cursor.Generation == info.Generation && cursor.Revision <= info.Revision {
		return nil
	}
	if err := b.linearizable(ctx); err != nil {
		return err
	}
	info = b.Machine.Info()
	switch {
	case cursor.Generation != info.Generation:
		return wrongGeneration(cursor.Generation, info.Generation)
	case cursor.Revision > info.Revision:
		return hawser.Errorf(hawser.CodeInvalid, "watch", "", "the cursor is at revision %d, but the cluster is only at revision %d", cursor.Revision, info.Revision)
	}
	return nil
}

func wrongGeneration(asked, have hawser.Generation) error {
	return hawser.Errorf(hawser.CodeWrongGeneration, "watch", "",
		"the cursor belongs to generation %d, but the cluster was restored and is at generation %d; read the state again and watch from the current revision", asked, have)
}

func filterOf(r *hawserv1.WatchRequest) (watch.Filter, error) {
	if r.GetName() != "" && r.GetPrefix() != "" {
		return watch.Filter{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "watch", Msg: "specify an agent or a prefix, but not both"}
	}
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return watch.Filter{}, err
	}
	f := watch.Filter{Namespace: namespace, Prefix: prefix, SkipClaimedSaves: r.GetSkipClaimedSaves()}
	if r.GetName() != "" {
		id, err := hawser.NewAgentID(namespace, r.GetName())
		if err != nil {
			return watch.Filter{}, err
		}
		f.Name = id.Name
	}
	known := hawser.EventKinds()
	for _, k := range r.GetKinds() {
		if k <= 0 || int(k) > len(known) {
			return watch.Filter{}, hawser.Errorf(hawser.CodeInvalid, "watch", "", "this node does not support event kind %d", k)
		}
		f.Kinds = append(f.Kinds, known[k-1])
	}
	return f, nil
}
