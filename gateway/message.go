// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type sendRequest struct {
	named
	Session  nonce          `query:"session" doc:"the sender's session id, 32 random hex digits; a retry with the same session and sequence is delivered only once"`
	Sequence uint64         `query:"sequence" doc:"the message's number in the session, starting at 1; wait for the response before you send the next message"`
	Create   bool           `query:"create" doc:"create a missing recipient with an empty first version"`
	Check    bool           `query:"check" doc:"send nothing, but check a question that was sent with the same request: message_gone means send it again, and refused that it will get no answer"`
	Fence    jsonview.Fence `header:"Asker-Fence" doc:"for a question: the fence of the agent in the label hawser.answer-to"`
	Timeout  uint64         `header:"Asker-Timeout" doc:"for a question: the milliseconds that the asker would wait; the response has the time that is left. Ignored below feature level 11"`
	TimedOut bool           `header:"Asker-Timed-Out" doc:"true, with check: the asker reports that its timeout has ended, so that the next send starts a new one"`
	Attempt  uint64         `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry"`
	Instance string         `header:"Hawser-Instance" doc:"name of the sending process"`
	Labels   labels         `header:"Hawser-Label" doc:"key=value, both percent-encoded; repeatable"`
	Tags     agentTags      `header:"Hawser-Tag" doc:"with create: a percent-encoded tag of the new agent; repeatable. An existing agent keeps its tags. Needs feature level 11"`
	Payload  []byte         `body:"bytes" doc:"up to 64 KiB"`
}

type sentAnswer struct {
	Number  uint64    `json:"number" doc:"the message's number in the inbox"`
	ID      string    `json:"id"`
	SentAt  time.Time `json:"sent_at"`
	Timeout *int64    `json:"timeout_ms,omitempty" doc:"what is left of Asker-Timeout, which is less if an earlier owner of the asker has begun to wait"`
}

func (s *Server) send(ctx context.Context, in *sendRequest) (*sentAnswer, error) {
	if in.Check || in.Fence != 0 && in.Labels[hawser.LabelAnswerTo] != "" && in.Sequence == 1 {
		return s.ask(ctx, in)
	}
	options, err := messageOptions(in.Labels, in.Create, in.Tags)
	if err != nil {
		return nil, err
	}
	send := in.client.Send
	if id := (hawser.MessageID{Session: hawser.SessionID(in.Session), Sequence: in.Sequence}); !id.Session.IsZero() {
		if id.Sequence == 0 {
			return nil, invalid("session", "sequence is missing; sequence numbers start at 1")
		}
		if id.Sequence == 1 {
			if err := in.client.OpenSession(ctx, id.Session); err != nil {
				return nil, err
			}
		}
		if in.Attempt > 1 {
			options = append(options, client.WithMessageID(id))
		} else {
			options = append(options, client.WithNewMessageID(id))
		}
		send = in.client.Sender().Send
	} else {
		defer func() { _ = in.client.Close() }() // Close also ends the sender session that was opened for this message
	}
	m, err := send(ctx, in.Name, in.Payload, options...)
	if in.Sequence > 1 && hawser.ReasonOf(err) == hawser.ReasonSessionEvicted {
		// After request_expired, the Python and TypeScript clients would send the message again in a new session.
		return nil, &hawser.Error{Code: hawser.CodeOutcomeUnknown, Reason: hawser.ReasonSessionEvicted, Msg: err.Error()}
	}
	return &sentAnswer{Number: m.Number, ID: m.ID.String(), SentAt: m.SentAt.UTC()}, err
}

// maxAskerTimeout is the longest time.Duration, in milliseconds.
const maxAskerTimeout = math.MaxInt64 / uint64(time.Millisecond)

// ask sends or checks a question under the claim of its asker.
func (s *Server) ask(ctx context.Context, in *sendRequest) (*sentAnswer, error) {
	id := hawser.MessageID{Session: hawser.SessionID(in.Session), Sequence: in.Sequence}
	req := &hawserv1.SendRequest{
		Agent: wire.AgentToProto(in.id), Session: id.Session[:], Sequence: id.Sequence, Labels: in.Labels, Payload: in.Payload,
		From: in.Labels[hawser.LabelAnswerTo], Fence: uint64(in.Fence), Create: in.Create, Tags: in.Tags, Check: in.Check, TimedOut: in.TimedOut,
	}
	if in.Timeout > 0 {
		req.Timeout = durationpb.New(time.Duration(min(in.Timeout, maxAskerTimeout)) * time.Millisecond)
	}
	if in.Check {
		_, err := callNode(ctx, s.messages.Send, req)
		return &sentAnswer{ID: id.String()}, err
	}
	for isRetry := false; ; isRetry = true {
		// A closed session is no obstacle: the send reopens it if a rollback has reopened its question.
		if err := in.client.OpenSession(ctx, id.Session); err != nil && !errors.Is(err, hawser.ErrRequestExpired) {
			return nil, err
		}
		resp, err := callNode(ctx, s.messages.Send, req)
		if isRetry || !errors.Is(err, hawser.ErrRequestExpired) { // the closed session may have just been removed
			sent := &sentAnswer{Number: resp.GetNumber(), ID: id.String(), SentAt: resp.GetSentAt().AsTime()}
			if left := resp.GetTimeout(); left != nil {
				sent.Timeout = new(left.AsDuration().Milliseconds())
			}
			return sent, err
		}
	}
}

func messageOptions(labels map[string]string, create bool, tags []string) ([]client.MessageOption, error) {
	switch {
	case create:
		return []client.MessageOption{client.Labels(labels), client.CreateRecipient(tags...)}, nil
	case len(tags) > 0:
		return nil, invalid("tags", "a message can tag only an agent that it creates; pass create with the tags")
	}
	return []client.MessageOption{client.Labels(labels)}, nil
}

type sessionRequest struct {
	space
	ID nonce `path:"id" doc:"the session id"`
}

func (s *Server) endSession(ctx context.Context, in *sessionRequest) (*nothing, error) {
	_, err := callNode(ctx, s.messages.CloseSession, &hawserv1.CloseSessionRequest{
		Namespace: in.client.Namespace(), Session: in.ID[:],
	})
	return nil, err
}

type endSessionsRequest struct {
	space
	Identity  string `query:"identity" doc:"end the sessions of this identity"`
	Anonymous bool   `query:"anonymous" doc:"end the sessions that were opened without an identity; use instead of identity"`
}

type endedAnswer struct {
	Ended uint64 `json:"ended"`
}

func (s *Server) endSessions(ctx context.Context, in *endSessionsRequest) (out endedAnswer, err error) {
	switch {
	case in.Anonymous == (in.Identity != ""):
		err = invalid("identity", "specify either an identity or anonymous=true")
	case in.Anonymous:
		out.Ended, err = in.client.EndAnonymousSessions(ctx)
	default:
		out.Ended, err = in.client.EndSessions(ctx, in.Identity)
	}
	return out, err
}

type receiveRequest struct {
	named
	After   uint64 `query:"after" doc:"only messages with a higher number"`
	Wait    millis `query:"wait_ms" doc:"how long to wait for the first message, up to 60000"`
	Limit   uint64 `query:"limit" doc:"max number of messages; default and max: 100"`
	Answers bool   `query:"answers" doc:"only answers to questions: the messages with the label hawser.answers"`
}

type receiveAnswer struct {
	Messages []jsonview.Message `json:"messages" doc:"the oldest unconsumed messages; to get more, pass the last number as after"`
}

// receive returns the messages in an inbox, and waits if it is empty.
func (s *Server) receive(ctx context.Context, in *receiveRequest) (*receiveAnswer, error) {
	req := &hawserv1.InboxRequest{
		Agent: wire.AgentToProto(in.id), After: in.After, Answers: in.Answers,
		Limit: uint32(min(cmp.Or(in.Limit, hawser.DefaultPage), hawser.DefaultPage)),
	}
	found, err := poll(ctx, s, in.Wait, func(waiting context.Context) ([]*hawserv1.Message, error) { return s.inbox(ctx, waiting, req) })
	return &receiveAnswer{jsonview.All(jsonview.All(found, wire.MessageFromProto), jsonview.OfMessage)}, err
}

// inbox returns the oldest messages in an inbox. If the inbox is empty, it waits for messages until
// the context waiting is done.
func (s *Server) inbox(ctx, waiting context.Context, req *hawserv1.InboxRequest) ([]*hawserv1.Message, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.messages.Inbox(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := stream.Recv() // the first response is immediate, and may be empty
	defer context.AfterFunc(waiting, cancel)()
	for err == nil && len(resp.GetMessages()) == 0 && waiting.Err() == nil {
		resp, err = stream.Recv()
	}
	if waiting.Err() != nil && len(resp.GetMessages()) == 0 && ctx.Err() != nil {
		return nil, nil
	}
	return resp.GetMessages(), err
}

// inboxLength returns the number of an agent's unconsumed messages.
func (s *Server) inboxLength(ctx context.Context, id hawser.AgentID) (uint64, error) {
	resp, err := callNode(ctx, s.messages.ListMessages, &hawserv1.ListMessagesRequest{
		Agent: wire.AgentToProto(id), Limit: 1, Read: &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_STALE},
	})
	if hawser.CodeOf(err) == hawser.CodeNotFound {
		return 0, nil
	}
	return resp.GetCount(), err
}
