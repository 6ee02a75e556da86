// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/hawserdb/hawser"
)

// greet runs the dialer's side of a handshake over raw, limited by ctx and raw's deadline. It
// returns the TLS connection, the remote identity and the shared secret.
func (p *Port) greet(ctx context.Context, raw net.Conn, d dialParams) (*tls.Conn, Identity, []byte, error) {
	c, addr, ours := tls.Client(raw, p.client), d.addr, hello{kind: d.kind, identity: d.ours}
	t, theirs, v, err := p.exchangeProofs(ctx, c, ours, d)
	if err != nil {
		return nil, Identity{}, nil, greetError(addr, err)
	}
	if v == verdictWrongCluster && t.acceptor[flagsByte]&succeedsBit != 0 {
		p.succeeded(theirs.identity)
		return nil, Identity{}, nil, dialError(hawser.CodePermissionDenied, addr,
			fmt.Sprintf("the cluster of node %s has replaced the cluster of node %s", theirs.identity, ours.identity), ErrWrongCluster)
	}
	if err := v.err(addr, ours.identity, theirs.identity); err != nil {
		return nil, Identity{}, nil, err
	}
	return c, theirs.identity, t.secret, nil
}

func (p *Port) exchangeProofs(ctx context.Context, c *tls.Conn, ours hello, d dialParams) (t transcript, theirs hello, v verdict, err error) {
	fail := func(err error) (transcript, hello, verdict, error) { return transcript{}, hello{}, 0, err }
	if err := c.HandshakeContext(ctx); err != nil {
		return fail(fmt.Errorf("tls: %w", err))
	}
	if t.ekm, err = sessionKey(c); err != nil {
		return fail(err)
	}
	t.dialer = ours.encode()
	if _, err := c.Write(t.dialer[:]); err != nil {
		return fail(fmt.Errorf("send hello: %w", err))
	}
	if _, err := io.ReadFull(c, t.acceptor[:]); err != nil {
		return fail(fmt.Errorf("read hello: %w", err))
	}
	theirs, err = decodeHello(t.acceptor)
	if err != nil {
		return fail(err)
	}
	if theirs.kind != ours.kind {
		return fail(fmt.Errorf("asked for a %s stream, got a %s stream", ours.kind, theirs.kind))
	}
	var more bool
	if t.secret = d.trial; d.trial == nil {
		t.secret, more = p.secrets.choose(theirs.identity.NodeID, d.refused)
	}
	proof := t.prove(t.secret, roleDialer)
	if _, err := c.Write(proof[:]); err != nil {
		return fail(fmt.Errorf("send proof: %w", err))
	}
	var answer [proofSize + 1]byte
	if _, err := io.ReadFull(c, answer[:]); err != nil {
		if ctx.Err() == nil {
			err = fmt.Errorf("node %q closed the connection instead of accepting our proof; its cluster secret probably differs: %w: %w", theirs.identity.NodeID, errBadProof, err)
			if more {
				err = errors.Join(err, refusedSecretError{t.secret})
			}
		}
		return fail(err)
	}
	if err := t.verify(t.secret, roleAcceptor, answer[:proofSize]); err != nil {
		return fail(err)
	}
	if d.trial == nil {
		p.secrets.recordSuccess(theirs.identity.NodeID, t.secret)
	}
	return t, theirs, verdict(answer[proofSize]), nil
}

// greetError assigns a code to a handshake error.
func greetError(addr string, err error) error {
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case plain: // the remote port does not use TLS, as with a client port
		return dialError(hawser.CodeUnavailable, addr, "the address is not a node's peer port (--peer-addr)", err)
	case errors.Is(err, errBadProof), errors.Is(err, errNotHawser):
		return dialError(hawser.CodeUnauthenticated, addr, "", err)
	default:
		return dialError(hawser.CodeUnavailable, addr, "handshake", err)
	}
}

// receive runs the accepting side of a handshake, until the dialer has proved that it knows the
// cluster secret. On success the caller must call answer to finish the handshake.
func (p *Port) receive(ctx context.Context, c *tls.Conn) (t transcript, theirs hello, ours Identity, err error) {
	fail := func(err error) (transcript, hello, Identity, error) { return transcript{}, hello{}, Identity{}, err }
	if err := c.HandshakeContext(ctx); errors.Is(err, io.EOF) {
		return fail(errSilent)
	} else if err != nil {
		return fail(fmt.Errorf("tls: %w", err))
	}
	if t.ekm, err = sessionKey(c); err != nil {
		return fail(err)
	}
	if _, err := io.ReadFull(c, t.dialer[:]); err != nil {
		return fail(fmt.Errorf("read hello: %w", err))
	}
	theirs, helloErr := decodeHello(t.dialer)
	if errors.Is(helloErr, errNotHawser) {
		return fail(helloErr)
	}
	ours = p.identity()
	if err := checkNodeID(ours.NodeID); err != nil {
		return fail(err)
	}
	// Send this node's first handshake message even if the dialer uses another protocol format, so
	// that the dialer can report both formats.
	t.acceptor = hello{kind: theirs.kind, identity: ours}.encode()
	t.acceptor[flagsByte] |= trimsSecretBit
	if theirs.identity.HasCluster() && p.succeeds(theirs.identity.ClusterID) {
		t.acceptor[flagsByte] |= succeedsBit
	}
	if _, err := c.Write(t.acceptor[:]); err != nil {
		return fail(fmt.Errorf("send hello: %w", err))
	}
	if helloErr != nil {
		return fail(helloErr)
	}
	var proof [proofSize]byte
	if _, err := io.ReadFull(c, proof[:]); err != nil {
		return fail(fmt.Errorf("read proof: %w", err))
	}
	if t.secret, err = p.secrets.find(&t, roleDialer, proof[:]); err != nil {
		return fail(err)
	}
	p.secrets.recordSuccess(theirs.identity.NodeID, t.secret)
	return t, theirs, ours, nil
}

// answer finishes a handshake on the accepting side. It sends this node's proof that it knows the
// cluster secret, and the result v, which accepts or rejects the connection.
func (p *Port) answer(c *tls.Conn, t *transcript, v verdict) error {
	proof := t.prove(t.secret, roleAcceptor)
	if _, err := c.Write(append(proof[:], byte(v))); err != nil {
		return fmt.Errorf("send proof: %w", err)
	}
	return nil
}

// verdictOn decides whether to accept a connection, based on the dialing node's cluster ID and
// membership.
func (p *Port) verdictOn(theirs hello, ours Identity) verdict {
	remote := theirs.identity
	if theirs.kind == kindRaft {
		switch {
		case !remote.HasCluster() || !ours.HasCluster():
			return verdictNoRaftYet
		case remote.ClusterID != ours.ClusterID:
			return verdictWrongCluster
		case remote.NodeID == ours.NodeID || !p.allowRaft(remote.NodeID):
			return verdictNotMember
		}
		return verdictOK
	}
	if (remote.HasCluster() || theirs.kind == kindLiveness) && remote.ClusterID != ours.ClusterID {
		return verdictWrongCluster
	}
	return verdictOK
}

// kind is the purpose of a connection. The values are part of the wire protocol, so only append new
// ones.
type kind uint8

const (
	kindRaft     kind = 1
	kindRPC      kind = 2
	kindLiveness kind = 3
)

// String returns the name of the kind.
func (k kind) String() string {
	switch k {
	case kindRaft:
		return "raft"
	case kindRPC:
		return "rpc"
	case kindLiveness:
		return "line"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// helloSize is the length of the handshake's first message in every protocol format. Each side can
// therefore read that whole message before it knows whether it supports the format.
const (
	helloSize   = 108
	helloFormat = 1
	helloMagic  = "HAWSERpp"
)

// hello is the first message of each side, inside TLS.
type hello struct {
	kind     kind
	identity Identity
}

// encode returns the wire form. The identity's node id must be valid.
func (h hello) encode() [helloSize]byte {
	var b [helloSize]byte
	copy(b[0:8], helloMagic)
	binary.BigEndian.PutUint16(b[8:10], helloFormat)
	b[10] = byte(h.kind)
	copy(b[12:28], h.identity.ClusterID[:])
	copy(b[28:92], h.identity.NodeID)
	binary.BigEndian.PutUint64(b[92:100], h.identity.BootID)
	return b
}

// decodeHello decodes the first message of a handshake. It ignores the reserved bytes, which later
// versions may use. They are still authenticated, like all other bytes of the handshake.
func decodeHello(b [helloSize]byte) (hello, error) {
	if string(b[0:8]) != helloMagic {
		return hello{}, errNotHawser
	}
	if format := binary.BigEndian.Uint16(b[8:10]); format != helloFormat {
		return hello{}, fmt.Errorf("the remote side uses peer format %d, but this node uses format %d; run compatible versions", format, helloFormat)
	}
	h := hello{kind: kind(b[10])}
	if h.kind != kindRaft && h.kind != kindRPC && h.kind != kindLiveness {
		return hello{}, fmt.Errorf("unknown stream %s", h.kind)
	}
	copy(h.identity.ClusterID[:], b[12:28])
	name := b[28:92]
	end := bytes.IndexByte(name, 0)
	if end < 0 {
		end = len(name)
	}
	if strings.Trim(string(name[end:]), "\x00") != "" {
		return hello{}, fmt.Errorf("node id is not padded with zeros")
	}
	h.identity.NodeID = string(name[:end])
	h.identity.BootID = binary.BigEndian.Uint64(b[92:100])
	if err := checkNodeID(h.identity.NodeID); err != nil {
		return hello{}, err
	}
	return h, nil
}
