// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// partsStream sends a save in parts.
type partsStream struct {
	stream    grpc.ClientStreamingClient[hawserv1.SavePartsRequest, hawserv1.SaveResponse]
	countdown *countdown
	parts     uint32
	crc       uint32
	// early is a response that arrived before the end of the request. It means that an earlier
	// attempt created the version, so the node needs no parts.
	early *hawserv1.SaveResponse
}

// sendParts streams req, whose payload is too large for one message. It sends the payload's data if
// there is any, and otherwise compresses state while sending it.
func sendParts(ctx context.Context, cl *call, req *hawserv1.SaveRequest, state []byte) (*hawserv1.SaveResponse, error) {
	cl.setAttempt(req)
	cl.at.unfinished = true
	stream, err := hawserv1.NewStateClient(cl).SaveParts(wire.WithIdleTimeout(ctx, cl.at.stallTimeout))
	if err != nil {
		return nil, err
	}
	p := partsStream{stream: stream, countdown: cl.at.countdown}
	err = p.sendAll(req, state)
	switch {
	case p.early != nil:
		return p.early, nil
	case err != nil:
		return nil, err
	}
	cl.at.unfinished = false
	return stream.CloseAndRecv()
}

// sendAll streams a save. It first sends req without the payload's data, then the data in parts,
// and finally the message that ends the save.
func (p *partsStream) sendAll(req *hawserv1.SaveRequest, state []byte) error {
	payload := req.GetPayload()
	req.Payload = &hawserv1.Payload{Encoding: payload.GetEncoding(), Size: payload.GetSize(), Base: payload.GetBase()}
	err := p.send(&hawserv1.SavePartsRequest{Message: &hawserv1.SavePartsRequest_Save{Save: req}})
	req.Payload = payload
	if err == nil && len(payload.GetData()) == 0 {
		_, err = record.Pack(state, p.part)
	}
	for part := range slices.Chunk(payload.GetData(), record.PartSize) {
		if err == nil {
			err = p.part(part)
		}
	}
	if err != nil {
		return err
	}
	return p.send(&hawserv1.SavePartsRequest{Message: &hawserv1.SavePartsRequest_End{End: &hawserv1.PartsEnd{Parts: p.parts, Crc32C: p.crc}}})
}

func (p *partsStream) part(part []byte) error {
	p.parts++
	p.crc = record.UpdateChecksum(p.crc, part)
	return p.send(&hawserv1.SavePartsRequest{Message: &hawserv1.SavePartsRequest_Part{Part: part}})
}

// send sends one message. If the node has closed the stream, send returns an error, and stores the
// response to a duplicate save in p.early.
func (p *partsStream) send(m *hawserv1.SavePartsRequest) error {
	err := p.stream.Send(m)
	if errors.Is(err, io.EOF) {
		var early *hawserv1.SaveResponse
		early, err = p.stream.CloseAndRecv()
		if err == nil { // a node may respond before the request is complete only if the save is a retry that it has already executed
			if early.GetRepeated() {
				p.early = early
			}
			err = errors.New("the node responded before the whole request was sent")
		}
	}
	if err == nil {
		p.countdown.step()
	}
	return err
}
