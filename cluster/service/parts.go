// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// SaveParts implements hawserv1.StateServer. The leader executes the save only after all parts have
// arrived, so any error before the end of the stream means that it was not executed. A follower
// relays the stream and never retries, because only the client has the parts.
func (s *Service) SaveParts(stream grpc.ClientStreamingServer[hawserv1.SavePartsRequest, hawserv1.SaveResponse]) error {
	b, err := s.open()
	if err != nil {
		return err
	}
	sender, err := s.admit(stream)
	if err != nil {
		return err
	}
	defer sender.close()
	first, err := sender.next()
	if err != nil {
		return recvError(err)
	}
	command, id, err := saveCommand(first.GetSave())
	if err == nil {
		err = checkHeader(command, first.GetSave().GetPayload())
	}
	if err != nil {
		return err
	}
	vote, err := voteFromSave(command, first.GetSave().GetVote())
	if err != nil {
		return err
	}
	resp, err := b.saveParts(stream.Context(), incomingSave{first: first, command: command, vote: vote, id: id, next: sender.next})
	if err != nil {
		return err
	}
	return stream.SendAndClose(resp)
}

// checkHeader validates the payload header of a multi-part save.
func checkHeader(command *history.Save, p *hawserv1.Payload) error {
	switch {
	case len(p.GetData()) > 0 || p.GetCrc32C() != 0:
		return invalid("save", command.Agent, "a payload in parts has no data of its own, and its checksum comes at the end")
	case p.GetParts() > record.MaxParts:
		return invalid("save", command.Agent, "the payload has %d parts, at most %d are possible", p.GetParts(), record.MaxParts)
	}
	return nil
}

// incomingSave is a multi-part save that is being received.
type incomingSave struct {
	first   *hawserv1.SavePartsRequest
	command *history.Save
	// vote is the vote that command belongs to, or nil for a plain save.
	vote *twophase.VoteTxn
	id   hawser.RequestID
	// next returns the next message after first.
	next func() (*hawserv1.SavePartsRequest, error)
}

// saveParts runs a multi-part save on this node, or relays it to the leader.
func (b *Backend) saveParts(ctx context.Context, in incomingSave) (*hawserv1.SaveResponse, error) {
	conn, err := b.toLeader(ctx)
	switch {
	case err != nil:
		return nil, err
	case conn == nil:
		return b.assemble(ctx, in)
	}
	ctx, stop := b.withLeaderChange(ctx) // ends the stream to the leader
	defer stop()
	if timeout, ok := wire.PatienceOf(ctx); ok {
		ctx = wire.WithPatience(ctx, timeout)
	}
	out, err := hawserv1.NewStateClient(conn).SaveParts(ctx)
	if err != nil {
		return nil, relayError(err)
	}
	r := relay(out, in.first, in.next, func(m *hawserv1.SavePartsRequest) bool { return m.GetEnd() != nil })
	switch {
	case r.in != nil:
		return nil, recvError(r.in)
	case r.out == nil:
		return answeredBy(b.Self, r.resp), nil
	case r.ended && (!wire.Detailed(r.out) || errors.Is(wire.FromStatus(r.out), hawser.ErrOutcomeUnknown)):
		return nil, unknownOutcome(in.id)(wire.FromStatus(r.out))
	default:
		return nil, relayError(r.out)
	}
}
