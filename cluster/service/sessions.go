// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/internal/auth"
)

// One call ends at most maxEndedSessions sessions, with up to maxConcurrentCloses commands in
// flight.
const maxEndedSessions, maxConcurrentCloses = 512, 128

// EndSessions implements hawserv1.MessagesServer. The leader closes each session as its sender would.
func (s *Service) EndSessions(ctx context.Context, r *hawserv1.EndSessionsRequest) (*hawserv1.EndSessionsResponse, error) {
	const op = "end sessions"
	namespace, _, err := scopeOf(r.GetNamespace(), "")
	switch {
	case err != nil:
	case r.GetAnonymous() == (r.GetIdentity() != ""):
		err = &hawser.Error{Code: hawser.CodeInvalid, Op: op, Msg: "name either an identity, or the anonymous sessions"}
	case !r.GetAnonymous():
		err = auth.CheckIdentity(r.GetIdentity())
	}
	if err != nil {
		return nil, err
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	return route(ctx, b, leaderCall[*hawserv1.EndSessionsResponse]{
		request: r,
		local: func(ctx context.Context, _ uint32) (*hawserv1.EndSessionsResponse, error) {
			ended, err := b.endSessions(ctx, namespace, r.GetIdentity())
			if ended > 0 {
				b.auditChange(ctx, r, err)
			}
			if err != nil {
				return nil, err
			}
			return &hawserv1.EndSessionsResponse{Header: b.nodeHeader(), Ended: uint64(ended), More: ended == maxEndedSessions}, nil
		},
		unknown: outcomeUnknown(op, r.GetIdentity(), "some may have ended; repeating it is harmless"),
	})
}

// endSessions closes an owner's sessions, and returns how many it tried to close.
func (b *Backend) endSessions(ctx context.Context, namespace, owner string) (int, error) {
	if err := b.linearizable(ctx); err != nil {
		return 0, err
	}
	view, err := b.Machine.View()
	if err != nil {
		return 0, err
	}
	ids, err := view.Inboxes().SessionsOf(namespace, owner, maxEndedSessions)
	if closeView(view); err != nil {
		return 0, err
	}
	var closing errgroup.Group
	closing.SetLimit(maxConcurrentCloses)
	for _, id := range ids {
		closing.Go(func() error {
			_, err := b.submit(ctx, &inbox.CloseSession{Namespace: namespace, Session: id})
			return err
		})
	}
	return len(ids), closing.Wait() //nolint:wrapcheck // ours
}
