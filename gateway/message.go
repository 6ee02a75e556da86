// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/view"
	"github.com/hawserdb/hawser/internal/wire"
)

type sendRequest struct {
	named
	Session  nonce  `query:"session" doc:"32 random hex digits of the sender: a message that comes again with the same sequence is sent once"`
	Sequence uint64 `query:"sequence" doc:"counts the messages of the session from 1; the next is sent when this one is answered"`
	Attempt  uint64 `header:"Hawser-Attempt" doc:"2 and more for a repetition"`
	Instance string `header:"Hawser-Instance" doc:"the process that sends"`
	Labels   labels `header:"Hawser-Label" doc:"key=value, both percent-encoded; repeatable"`
	Payload  []byte `body:"bytes" doc:"up to 64 KiB"`
}

type sentAnswer struct {
	Number uint64    `json:"number" doc:"its place in the inbox"`
	ID     string    `json:"id"`
	SentAt time.Time `json:"sent_at"`
}

func (s *Server) send(ctx context.Context, in *sendRequest) (*sentAnswer, error) {
	c, err := s.client.As(in.Namespace, in.Instance)
	if err != nil {
		return nil, err
	}
	options := []client.MessageOption{client.Labels(in.Labels)}
	if id := (hawser.MessageID{Session: hawser.SessionID(in.Session), Sequence: in.Sequence}); !id.Session.IsZero() {
		if id.Sequence == 0 {
			return nil, invalid("session", "sequence is missing; it counts from 1")
		}
		if id.Sequence == 1 {
			if err := c.OpenSession(ctx, id.Session); err != nil {
				return nil, err
			}
		}
		if in.Attempt > 1 {
			options = append(options, client.WithMessageID(id))
		} else {
			options = append(options, client.WithNewMessageID(id))
		}
		m, err := c.Sender().Send(ctx, in.Name, in.Payload, options...)
		return &sentAnswer{m.Number, m.ID.String(), m.SentAt.UTC()}, err
	}
	defer func() { _ = c.Close() }() // and with it the session that this one message has
	m, err := c.Send(ctx, in.Name, in.Payload, options...)
	return &sentAnswer{m.Number, m.ID.String(), m.SentAt.UTC()}, err
}

type sessionRequest struct {
	space
	ID nonce `path:"id" doc:"the session"`
}

func (s *Server) endSession(ctx context.Context, in *sessionRequest) (*nothing, error) {
	_, err := ask(ctx, s.messages.CloseSession, &hawserv1.CloseSessionRequest{
		Namespace: cmp.Or(in.Namespace, hawser.DefaultNamespace), Session: in.ID[:],
	})
	return nil, err
}

type endSessionsRequest struct {
	space
	Identity  string `query:"identity" doc:"whose sessions end"`
	Anonymous bool   `query:"anonymous" doc:"instead of an identity: the sessions that were opened without one"`
}

type endedAnswer struct {
	Ended uint64 `json:"ended"`
}

func (s *Server) endSessions(ctx context.Context, in *endSessionsRequest) (*endedAnswer, error) {
	c, err := s.client.As(in.Namespace, "")
	out := &endedAnswer{}
	switch {
	case err != nil:
	case in.Anonymous == (in.Identity != ""):
		err = invalid("identity", "name either an identity, or anonymous=true")
	case in.Anonymous:
		out.Ended, err = c.EndAnonymousSessions(ctx)
	default:
		out.Ended, err = c.EndSessions(ctx, in.Identity)
	}
	return out, err
}

type receiveRequest struct {
	named
	After uint64 `query:"after" doc:"only messages with a higher number"`
	Wait  millis `query:"wait_ms" doc:"how long to wait for the first one, up to 60000"`
}

type receiveAnswer struct {
	Messages []view.Message `json:"messages" doc:"the oldest that no save has consumed; ask again after the last of them"`
}

// receive returns what an inbox has, and waits if that is nothing.
func (s *Server) receive(ctx context.Context, in *receiveRequest) (*receiveAnswer, error) {
	id, err := hawser.NewAgentID(in.Namespace, in.Name)
	if err != nil {
		return nil, err
	}
	req := &hawserv1.InboxRequest{Agent: wire.AgentToProto(id), After: in.After}
	waiting, cancel := s.waiting(ctx, in.Wait)
	defer cancel()
	for {
		found, err := s.inbox(ctx, waiting, req)
		if err == nil {
			return &receiveAnswer{view.All(found, func(m *hawserv1.Message) view.Message { return view.OfMessage(wire.MessageFromProto(m)) })}, nil
		}
		if err = wire.FromStatus(err); hawser.CodeOf(err).Retry() == hawser.RetryNever || breathe(waiting, firstPause) != nil {
			return nil, err
		}
	}
}

// inbox returns the oldest messages, or the first that come while waiting lasts.
func (s *Server) inbox(ctx, waiting context.Context, req *hawserv1.InboxRequest) ([]*hawserv1.Message, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.messages.Inbox(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := stream.Recv() // which comes at once, if need be with nothing
	defer context.AfterFunc(waiting, cancel)()
	for err == nil && len(resp.GetMessages()) == 0 && waiting.Err() == nil {
		resp, err = stream.Recv()
	}
	if waiting.Err() != nil && len(resp.GetMessages()) == 0 && ctx.Err() != nil {
		return nil, nil
	}
	return resp.GetMessages(), err
}

// inboxLength returns how many messages an agent has that no save has consumed.
func (s *Server) inboxLength(ctx context.Context, id hawser.AgentID) (uint64, error) {
	resp, err := ask(ctx, s.messages.ListMessages, &hawserv1.ListMessagesRequest{
		Agent: wire.AgentToProto(id), Limit: 1, Read: &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_STALE},
	})
	if hawser.CodeOf(err) == hawser.CodeNotFound {
		return 0, nil
	}
	return resp.GetCount(), err
}
