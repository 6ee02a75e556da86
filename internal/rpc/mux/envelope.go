// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"bytes"
	"iter"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// The node reads and writes the envelopes of call.proto in place, so that each request is decoded
// once and each response is encoded once.

// raw is a message that protobuf passes through without decoding, because it implements Marshal and
// Unmarshal itself.
type raw struct{ encoded []byte }

func (r *raw) Reset()                   { r.encoded = nil }
func (*raw) String() string             { return "encoded message" }
func (*raw) ProtoMessage()              {}
func (r *raw) Marshal() ([]byte, error) { return r.encoded, nil }
func (r *raw) Unmarshal(b []byte) error { r.encoded = bytes.Clone(b); return nil }

// envelope is a parsed hawserv1.ExchangeCall. Its slices alias the received message.
type envelope struct {
	number, timeout        uint64
	method, request, trace []byte
}

var errEnvelope = status.Error(codes.Internal, "malformed message")

// fields calls take for each field of the encoded message m. It passes the field's tag, the whole
// encoded field, and the field's value both as a number and as bytes. fields reports whether m is
// well-formed.
func fields(m []byte, take func(tag uint64, whole []byte, number uint64, value []byte)) bool {
	for len(m) > 0 {
		field, kind, size := protowire.ConsumeField(m)
		if size < 0 {
			return false
		}
		_, _, at := protowire.ConsumeTag(m)
		number, _ := protowire.ConsumeVarint(m[at:size])
		value, _ := protowire.ConsumeBytes(m[at:size])
		take(protowire.EncodeTag(field, kind), m[:size], number, value)
		m = m[size:]
	}
	return true
}

// The tags of the fields in call.proto.
const (
	tagCall, tagAnswer     = 1<<3 | 2, 1<<3 | 2
	tagNumber, tagTimeout  = 1 << 3, 4 << 3
	tagMethod, tagResponse = 2<<3 | 2, 2<<3 | 2
	tagRequest, tagTrace   = 3<<3 | 2, 5<<3 | 2
)

// readCalls validates an encoded hawserv1.ExchangeRequest and returns an iterator over its calls. A
// slice of the calls could need 44 times the memory of the message.
func readCalls(m []byte) (calls iter.Seq[envelope], canceled []uint64, err error) {
	var rest []byte
	callsOK := true
	ok := fields(m, func(tag uint64, whole []byte, _ uint64, call []byte) {
		if tag != tagCall {
			rest = append(rest, whole...)
			return
		}
		callsOK = callsOK && fields(call, new(envelope).setField)
	})
	var others hawserv1.ExchangeRequest
	if !ok || !callsOK || proto.Unmarshal(rest, &others) != nil {
		return nil, nil, errEnvelope
	}
	return func(yield func(envelope) bool) {
		wanted := true
		fields(m, func(tag uint64, _ []byte, _ uint64, call []byte) {
			if wanted && tag == tagCall {
				var e envelope
				fields(call, e.setField)
				wanted = yield(e)
			}
		})
	}, others.GetCanceled(), nil
}

func (e *envelope) setField(tag uint64, _ []byte, number uint64, value []byte) {
	switch tag {
	case tagNumber:
		e.number = number
	case tagMethod:
		e.method = value
	case tagRequest:
		e.request = value
	case tagTimeout:
		e.timeout = number
	case tagTrace:
		e.trace = value
	}
}

// appendAnswer appends a hawserv1.ExchangeResponse with the response to one call. Concatenated
// messages decode as one message with all the responses.
func appendAnswer(b []byte, call uint64, response proto.Message) ([]byte, error) {
	size := proto.Size(response)
	b = protowire.AppendVarint(append(b, tagAnswer), uint64(2+protowire.SizeVarint(call)+protowire.SizeBytes(size))) //nolint:gosec // sizes are positive
	b = protowire.AppendVarint(append(b, tagNumber), call)
	b = protowire.AppendVarint(append(b, tagResponse), uint64(size))            //nolint:gosec // sizes are positive
	return proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(b, response) //nolint:wrapcheck // the caller wraps this error
}

// appendError is like appendAnswer for a failed call.
func appendError(b []byte, call uint64, s *status.Status) []byte {
	a := &hawserv1.ExchangeAnswer{Number: call, Status: uint32(s.Code()), Message: strings.ToValidUTF8(s.Message(), "?")}
	for _, d := range s.Details() {
		if detail, ok := d.(*hawserv1.ErrorDetail); ok {
			a.Detail = detail
		}
	}
	b, _ = proto.MarshalOptions{}.MarshalAppend(b, &hawserv1.ExchangeResponse{Answers: []*hawserv1.ExchangeAnswer{a}}) // cannot fail: the strings are valid UTF-8
	return b
}
