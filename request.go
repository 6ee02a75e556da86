// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// RequestKind is the kind of mutating call that a request id belongs to.
// Kinds are stored and printed: append only.
type RequestKind uint8

const (
	// RequestSave is a save.
	RequestSave RequestKind = iota + 1
	// RequestDelete is a delete of an agent.
	RequestDelete
	// RequestRollback appends a version equal to an older one.
	RequestRollback
	// RequestFork creates an agent from a version of another agent.
	RequestFork
	// RequestTxn is a yes vote in a transaction. The vote stages a state, which becomes a version
	// when the transaction commits.
	RequestTxn
	// RequestCutRollback rolls several agents back to a cut. In its [RequestID], Agent is the cut's
	// name, Expect is the revision at which the cut was created, and Seen is the number of earlier
	// rollbacks to the cut.
	RequestCutRollback
)

// String returns the name of the kind, such as "save".
func (k RequestKind) String() string {
	switch k {
	case RequestSave:
		return "save"
	case RequestDelete:
		return "delete"
	case RequestRollback:
		return "rollback"
	case RequestFork:
		return "fork"
	case RequestTxn:
		return "transaction"
	case RequestCutRollback:
		return "cut rollback"
	}
	return fmt.Sprintf("request kind %d", uint8(k))
}

// MakesVersion reports whether a call of this kind appends a version. A delete uses up a version
// number but creates no version.
func (k RequestKind) MakesVersion() bool { return k != RequestDelete }

// Nonce is the random part of a request id.
type Nonce [16]byte

// RequestID identifies one mutating call across all of its attempts. It is fixed at the first
// attempt. Both the value and its string form contain everything needed to retry the call or query
// its outcome.
type RequestID struct {
	Nonce Nonce
	Kind  RequestKind
	// Agent is the agent that the call changes.
	Agent AgentID
	// Generation is the generation known to the client, or 0 if it knew none.
	Generation Generation
	// Seen is the agent's highest version number known to the client.
	Seen uint64
	// Expect is the expected head version, or nil if the call has no such condition.
	Expect *uint64
}

// NewNonce returns 16 random bytes.
func NewNonce() Nonce {
	var n Nonce
	_, _ = rand.Read(n[:]) // documented never to fail
	return n
}

const requestIDFormat = 1

var requestIDEncoding = base64.RawURLEncoding.Strict()

// String returns an encoding of r that [ParseRequestID] accepts.
func (r RequestID) String() string {
	b := []byte{requestIDFormat, byte(r.Kind)}
	b = append(b, r.Nonce[:]...)
	b = binary.AppendUvarint(b, uint64(r.Generation))
	b = binary.AppendUvarint(b, r.Seen)
	if r.Expect == nil {
		b = append(b, 0)
	} else {
		b = binary.AppendUvarint(append(b, 1), *r.Expect)
	}
	b = binary.AppendUvarint(b, uint64(len(r.Agent.Namespace)))
	b = append(b, r.Agent.Namespace...)
	b = append(b, r.Agent.Name...)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return requestIDEncoding.EncodeToString(b)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ParseRequestID parses the result of [RequestID.String]. Errors match [ErrInvalid].
func ParseRequestID(s string) (RequestID, error) {
	bad := func(why string) (RequestID, error) {
		return RequestID{}, &Error{Code: CodeInvalid, Op: "request id", Key: shorten(s), Msg: why + "; copy the whole value"}
	}
	b, err := requestIDEncoding.DecodeString(s)
	if err != nil || len(b) < 2+16+4 {
		return bad("is not a request id")
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return bad("has an invalid checksum")
	}
	if body[0] != requestIDFormat {
		return bad(fmt.Sprintf("has format %d, but this program supports format %d", body[0], requestIDFormat))
	}
	r := RequestID{Kind: RequestKind(body[1])}
	if (r.Kind < RequestSave || r.Kind > RequestFork) && r.Kind != RequestCutRollback {
		return bad("has an unknown request kind")
	}
	copy(r.Nonce[:], body[2:])
	rest := body[18:]
	ok := true
	uvarint := func() uint64 {
		v, n := binary.Uvarint(rest)
		if n <= 0 {
			ok, rest = false, nil
			return 0
		}
		rest = rest[n:]
		return v
	}
	r.Generation = Generation(uvarint())
	r.Seen = uvarint()
	switch uvarint() {
	case 0:
	case 1:
		expect := uvarint()
		r.Expect = &expect
	default:
		ok = false
	}
	n := uvarint()
	if !ok || n > uint64(len(rest)) {
		return bad("is truncated")
	}
	r.Agent, err = NewAgentID(string(rest[:n]), string(rest[n:]))
	if err != nil {
		return RequestID{}, fmt.Errorf("request id: %w", err)
	}
	return r, nil
}

func shorten(s string) string {
	if len(s) > 24 {
		return s[:24] + "..."
	}
	return s
}
