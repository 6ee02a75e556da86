// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/cluster/streams"
	"github.com/hawserdb/hawser/internal/rpc/feed"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// FollowStream implements hawserv1.StreamsServer.
func (s *Service) FollowStream(r *hawserv1.FollowStreamRequest, out grpc.ServerStreamingServer[hawserv1.FollowStreamResponse]) error {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return err
	}
	ctx, changed := out.Context(), make(chan struct{}, 1)
	wake := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	b, reader, err := s.openStream(ctx, feed.Request{Agent: agent, After: wire.StreamPositionFromProto(r.GetAfter()), FromNow: r.GetFromNow(), Wake: wake})
	if err != nil {
		return err
	}
	defer reader.Close()
	for isFirst := true; ; isFirst = false {
		page, err := reader.Read()
		if err == nil && (isFirst || len(page.Events) > 0 || page.End != "") {
			err = wire.FromStatus(out.Send(b.streamPage(page)))
		}
		if err != nil || page.End != "" {
			return err
		}
		if page.More {
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (b *Backend) streamPage(page feed.Page) *hawserv1.FollowStreamResponse {
	m := &hawserv1.FollowStreamResponse{Header: b.nodeHeader(), Position: wire.StreamPositionToProto(page.Position), End: page.End}
	for _, e := range page.Events {
		m.Events = append(m.Events, wire.StreamEventToProto(e))
	}
	return m
}

// openStream waits until the node is up to date, and opens a reader.
func (s *Service) openStream(ctx context.Context, req feed.Request) (*Backend, *streams.Reader, error) {
	b, err := s.open()
	if err == nil {
		err = b.linearizable(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	return b, b.Streams.Open(req), nil
}

// OpenStream is a [feed.Open]. It applies the access rules, limits, audit log and metrics of a
// FollowStream call.
func (p *Interceptor) OpenStream(ctx context.Context, req feed.Request) (_ feed.Reader, err error) {
	const method = hawserv1.Streams_FollowStream_FullMethodName
	m, began := &hawserv1.FollowStreamRequest{Agent: wire.AgentToProto(req.Agent)}, time.Now()
	defer func() { p.Observe(method, hawser.CodeOf(err), time.Since(began)) }()
	ctx, permit, err := p.admitReader(ctx, req, m)
	p.Audit.Ended(audit.Source(ctx, method, m), method, m, err)
	if err == nil {
		err = p.checkAwaitingArchive(method)
	}
	if err != nil {
		return nil, err
	}
	slot, err := p.Limits.Open(ctx, method, m)
	if err != nil {
		return nil, err
	}
	_, reader, err := p.Service.openStream(ctx, req)
	if err != nil {
		slot.Close()
		return nil, err
	}
	reader.Bind(permit.Created)
	return &admittedReader{reader, permit, slot}, nil
}

func (p *Interceptor) admitReader(ctx context.Context, req feed.Request, m *hawserv1.FollowStreamRequest) (context.Context, *authz.Permit, error) {
	if req.Signature == "" {
		return p.Guard.AdmitReader(ctx, req.Caller, m)
	}
	b, err := p.Service.open()
	if err != nil {
		return ctx, nil, err
	}
	key, err := b.signingKey()
	if err == nil && key == nil { // wait and read again, because the leader may have just created the signing key
		if err = b.linearizable(ctx); err == nil {
			key, err = b.signingKey()
		}
	}
	if err != nil {
		return ctx, nil, err
	}
	return p.Guard.AdmitSigned(ctx, req.Caller.Address, key, req.Signature, m)
}

// admittedReader is a [feed.Reader] that checks its permit and its limits at every read.
type admittedReader struct {
	reader *streams.Reader
	*authz.Permit
	slot ratelimit.Slot
}

// Read implements [feed.Reader].
func (r *admittedReader) Read() (feed.Page, error) {
	page, err := r.reader.Read()
	if denied := r.Check(); denied != nil { // check afterwards, so that the rules are at least as new as the events
		return feed.Page{}, denied
	}
	size := 0
	for i := range page.Events {
		size += len(page.Events[i].Step) + len(page.Events[i].Value)
	}
	page.Delay = r.slot.Charge(size)
	return page, err
}

// Close implements [feed.Reader].
func (r *admittedReader) Close() {
	r.reader.Close()
	r.slot.Close()
}
