// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Claim: readCalls returns the same calls as protobuf for any valid request.
func FuzzReadCalls(f *testing.F) {
	seed, _ := proto.Marshal(&hawserv1.ExchangeRequest{
		Calls: []*hawserv1.ExchangeCall{{Number: 300, Method: "m", Request: []byte("r"), Timeout: 1 << 40, Trace: "t"}, {}}, Canceled: []uint64{1, 1000},
	})
	f.Add(seed)
	f.Add(append(slices.Clone(seed), 2<<3, 7, 9<<3, 1, 1<<3, 1)) // a repeated field that is not packed, followed by unknown fields
	f.Add(seed[:len(seed)-1])
	f.Fuzz(func(t *testing.T, m []byte) {
		calls, canceled, err := readCalls(m)
		var want hawserv1.ExchangeRequest
		if proto.Unmarshal(m, &want) != nil {
			return
		}
		if err != nil {
			t.Fatalf("%v; want %v", err, &want)
		}
		read := slices.Collect(calls)
		same := slices.EqualFunc(read, want.GetCalls(), func(e envelope, c *hawserv1.ExchangeCall) bool {
			return e.number == c.GetNumber() && e.timeout == c.GetTimeout() && string(e.method) == c.GetMethod() &&
				bytes.Equal(e.request, c.GetRequest()) && string(e.trace) == c.GetTrace()
		})
		if !same || !slices.Equal(canceled, want.GetCanceled()) {
			t.Errorf("read %v, %v; want %v", read, canceled, &want)
		}
	})
}

// Claim: a truncated message or call is rejected.
func TestReadCalls_RejectsTruncatedInput(t *testing.T) {
	for _, m := range [][]byte{{tagCall, 5, tagNumber}, {tagCall, 2, tagMethod, 1}, {2<<3 | 2, 1, 0x80}} {
		if _, _, err := readCalls(m); err == nil {
			t.Errorf("%x was read", m)
		}
	}
}

// Claim: the memory for reading a message does not grow with the number of its calls.
func TestReadCalls_TakesNoMemoryForEachCall(t *testing.T) {
	const empty = 50_000
	m := bytes.Repeat([]byte{tagCall, 0}, empty)
	allocations := testing.AllocsPerRun(5, func() {
		calls, _, err := readCalls(m)
		if err != nil {
			t.Fatal(err)
		}
		read := 0
		for range calls {
			if read++; read == empty-1 {
				break
			}
		}
		if read != empty-1 {
			t.Errorf("read %d calls", read)
		}
	})
	if allocations > 10 {
		t.Errorf("%v allocations", allocations)
	}
}

// Claim: concatenated responses equal protobuf's encoding of the combined message.
func TestAppendAnswer_IsProtobuf(t *testing.T) {
	response := &hawserv1.RestoreResponse{Part: make([]byte, 200)}
	encoded, _ := proto.Marshal(response)
	b, _ := appendAnswer(nil, 1<<40, response)
	b, _ = appendAnswer(appendError(b, 2, status.New(codes.NotFound, "no \xff")), 3, &hawserv1.RestoreResponse{})
	want := &hawserv1.ExchangeResponse{Answers: []*hawserv1.ExchangeAnswer{
		{Number: 1 << 40, Response: encoded}, {Number: 2, Status: uint32(codes.NotFound), Message: "no ?"}, {Number: 3},
	}}
	var got hawserv1.ExchangeResponse
	if err := proto.Unmarshal(b, &got); err != nil || !proto.Equal(&got, want) {
		t.Errorf("read %v, %v; want %v", &got, err, want)
	}
}
