// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
)

// counted counts the bytes that arrive on the wire.
type counted struct {
	net.Conn
	n int
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.n += n
	return n, err
}

// probe is a client that performs the handshake manually.
type probe struct {
	wire *counted
	*tls.Conn
	t transcript
}

// dialTLS connects and completes only the TLS handshake.
func dialTLS(t *testing.T, addr string) *probe {
	t.Helper()
	raw, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	_ = raw.SetDeadline(time.Now().Add(10 * time.Second))
	p := &probe{wire: &counted{Conn: raw}}
	p.Conn = tls.Client(p.wire, &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{alpn}, InsecureSkipVerify: true})
	if err := p.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if p.t.ekm, err = sessionKey(p.Conn); err != nil {
		t.Fatal(err)
	}
	return p
}

// greet sends h as the first message of the handshake, and reads the other side's first message.
func (p *probe) greet(t *testing.T, h hello) {
	t.Helper()
	p.t.dialer = h.encode()
	if _, err := p.Write(p.t.dialer[:]); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(p, p.t.acceptor[:]); err != nil {
		t.Fatal(err)
	}
}

// rest sends b and reads until the other side closes. It returns the data that it read, and the
// number of bytes that arrived on the wire.
func (p *probe) rest(b []byte) (said []byte, wire int) {
	p.wire.n = 0
	_, _ = p.Write(b)
	said, _ = io.ReadAll(p.Conn)
	return said, p.wire.n
}

var goodHello = hello{kind: kindRPC, identity: Identity{ClusterID: testCluster, NodeID: "probe"}}

// Claim: the hand-written client in these tests can complete a handshake if it has the secret. The
// other tests use this client to check rejections, so this test shows that a rejection is not
// caused by a bug in the client.
func TestHandshake_AcceptsTheSecret(t *testing.T) {
	b := start(t, "b")
	p := dialTLS(t, b.address)
	p.greet(t, goodHello)
	proof := p.t.prove(testSecret, roleDialer)
	if _, err := p.Write(proof[:]); err != nil {
		t.Fatal(err)
	}
	var answer [proofSize + 1]byte
	if _, err := io.ReadFull(p, answer[:]); err != nil {
		t.Fatal(err)
	}
	if err := p.t.verify(testSecret, roleAcceptor, answer[:proofSize]); err != nil || answer[proofSize] != byte(verdictOK) {
		t.Errorf("proof: %v, verdict %d", err, answer[proofSize])
	}
	theirs, err := decodeHello(p.t.acceptor)
	if err != nil || theirs != (hello{kind: kindRPC, identity: Identity{ClusterID: testCluster, NodeID: "b"}}) {
		t.Errorf("hello = %+v, %v", theirs, err)
	}
}

// Claim: a client that fails to prove the secret, in any way, receives no byte after the acceptor's
// hello.
func TestHandshake_NoByteWithoutProof(t *testing.T) {
	b := start(t, "b", allow("probe"))
	b.Raft()
	recorded := dialTLS(t, b.address)
	recorded.greet(t, goodHello)
	old := recorded.t.prove(testSecret, roleDialer)
	for name, send := range map[string]func(*transcript) []byte{
		"zeros": func(*transcript) []byte { return make([]byte, proofSize) },
		"wrong secret": func(x *transcript) []byte {
			p := x.prove([]byte("not the secret, but as long as one is"), roleDialer)
			return p[:]
		},
		"empty secret": func(x *transcript) []byte { p := x.prove(nil, roleDialer); return p[:] },
		"wrong role":   func(x *transcript) []byte { p := x.prove(testSecret, roleAcceptor); return p[:] },
		"replay":       func(*transcript) []byte { return old[:] },
		"other session": func(x *transcript) []byte {
			y := *x
			y.ekm = make([]byte, ekmSize)
			p := y.prove(testSecret, roleDialer)
			return p[:]
		},
		"other hello": func(x *transcript) []byte {
			y := *x
			y.dialer[107] ^= 1
			p := y.prove(testSecret, roleDialer)
			return p[:]
		},
		"last bit": func(x *transcript) []byte { p := x.prove(testSecret, roleDialer); p[proofSize-1] ^= 1; return p[:] },
		"and more": func(*transcript) []byte { return make([]byte, 4096) },
		"grpc":     func(*transcript) []byte { return []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n padding up to a proof") },
	} {
		for _, k := range []kind{kindRPC, kindRaft} {
			t.Run(name+" "+k.String(), func(t *testing.T) {
				p := dialTLS(t, b.address)
				p.greet(t, hello{kind: k, identity: goodHello.identity})
				if said, wire := p.rest(send(&p.t)); len(said) != 0 || wire != 0 {
					t.Errorf("got %q, %d bytes on the wire", said, wire)
				}
			})
		}
	}
}

// Claim: if a client's first handshake message is truncated at any length or has any invalid field,
// the accepting node sends at most its own first message. If the client's message belongs to
// another protocol, the node sends nothing.
func TestHandshake_RefusesHellos(t *testing.T) {
	b := start(t, "b", func(_ *node, c *Config) { c.handshakeTimeout = 20 * time.Second })
	good := goodHello.encode()
	for n := range helloSize {
		p := dialTLS(t, b.address)
		p.wire.n = 0
		_, _ = p.Write(good[:n])
		_ = p.CloseWrite()
		if said, _ := io.ReadAll(p.Conn); len(said) != 0 || p.wire.n != 0 {
			t.Fatalf("%d bytes of hello: got %d bytes, %d on the wire", n, len(said), p.wire.n)
		}
		_ = p.wire.Close()
	}
	change := func(at int, v byte) [helloSize]byte {
		h := good
		h[at] = v
		return h
	}
	for name, c := range map[string]struct {
		hello [helloSize]byte
		reply int
		log   string
	}{
		"magic":      {change(0, 'x'), 0, "not a peer port"},
		"format":     {change(9, 2), helloSize, "uses peer format 2, but this node uses format 1"},
		"kind":       {change(10, 9), helloSize, "unknown stream kind 9"},
		"no id":      {change(28, 0), helloSize, "padded"},
		"control id": {change(29, '\n'), helloSize, "printable ASCII"},
		"padding":    {change(90, 'x'), helloSize, "padded"},
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t, "b")
			p := dialTLS(t, b.address)
			said, _ := p.rest(c.hello[:])
			if len(said) != c.reply {
				t.Errorf("got %d bytes, want %d", len(said), c.reply)
			}
			within(t, time.Minute, "it is logged", func() bool { return strings.Contains(b.log.String(), c.log) })
		})
	}
}

// Claim: the port rejects a client during the TLS handshake unless the client uses TLS 1.3 and the
// peer protocol.
func TestHandshake_RefusesOtherProtocols(t *testing.T) {
	b := start(t, "b")
	for name, payload := range map[string][]byte{
		"garbage": bytes.Repeat([]byte{0xde, 0xad, 0, 1}, 100),
		"zeros":   make([]byte, 1000),
		"http":    []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"http2":   []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"),
		"raft":    {0, 0x8f, 0xa9, 'R', 'P', 'C', 'H', 'e', 'a', 'd', 'e', 'r'},
		"hello":   func() []byte { h := goodHello.encode(); return h[:] }(),
	} {
		raw, err := net.Dial("tcp", b.address)
		if err != nil {
			t.Fatal(err)
		}
		_ = raw.SetDeadline(time.Now().Add(5 * time.Second))
		_, _ = raw.Write(payload)
		said, _ := io.ReadAll(raw)
		if len(said) > 64 || bytes.Contains(said, []byte(helloMagic)) { // a TLS alert, or a plain HTTP hint
			t.Errorf("%s: got %q", name, said)
		}
		_ = raw.Close()
	}
	for name, cfg := range map[string]*tls.Config{
		"tls 1.2":    {MaxVersion: tls.VersionTLS12, NextProtos: []string{alpn}},
		"other alpn": {NextProtos: []string{"h2"}},
	} {
		cfg.InsecureSkipVerify = true
		if c, err := tls.Dial("tcp", b.address, cfg); err == nil {
			t.Errorf("%s: the handshake succeeds", name)
			_ = c.Close()
		}
	}
	c, err := tls.Dial("tcp", b.address, &tls.Config{InsecureSkipVerify: true}) // no ALPN at all
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h := goodHello.encode()
	_, _ = c.Write(h[:])
	if said, _ := io.ReadAll(c); len(said) != 0 {
		t.Errorf("no alpn: got %q", said)
	}
	a := start(t, "a").knows(b)
	if _, err := a.peer(t, "b").Term(t.Context(), &peerpb.TermRequest{}); err != nil {
		t.Errorf("a good node afterwards: %v", err)
	}
}

// impostor runs a fake acceptor with two callbacks. The callback named first gets the dialer's
// hello and returns the reply. The callback named second gets the dialer's proof and returns the
// remaining bytes to send, or nil to close the connection.
func impostor(t *testing.T, first func(theirs [helloSize]byte) []byte, second func(x *transcript, proof []byte) []byte) (addr string) {
	t.Helper()
	server, _, err := tlsConfigs()
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			serveImpostor(c.(*tls.Conn), first, second)
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

func serveImpostor(c *tls.Conn, first func([helloSize]byte) []byte, second func(*transcript, []byte) []byte) {
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	if c.Handshake() != nil {
		return
	}
	var x transcript
	x.ekm, _ = sessionKey(c)
	if _, err := io.ReadFull(c, x.dialer[:]); err != nil {
		return
	}
	reply := first(x.dialer)
	copy(x.acceptor[:], reply)
	_, _ = c.Write(reply)
	proof := make([]byte, proofSize)
	if _, err := io.ReadFull(c, proof); err != nil {
		return
	}
	rest := second(&x, proof)
	if rest == nil {
		return
	}
	_, _ = c.Write(rest)
	_, _ = io.Copy(io.Discard, c)
}

// Claim: the dialer accepts only a proof of the cluster secret that the accepting node made for
// this TLS session. It rejects its own proof sent back to it, and a proof for another role, session
// or secret. The impostor also sends back the dialer's first message, so that the two proofs differ
// only in their role.
func TestHandshake_DialerRefusesImpostors(t *testing.T) {
	reflect := func(theirs [helloSize]byte) []byte { return theirs[:] }
	asB := func([helloSize]byte) []byte {
		h := hello{kind: kindRaft, identity: Identity{ClusterID: testCluster, NodeID: "b"}}.encode()
		return h[:]
	}
	ok := func(p [proofSize]byte) []byte { return append(p[:], byte(verdictOK)) }
	for name, c := range map[string]struct {
		first  func([helloSize]byte) []byte
		second func(*transcript, []byte) []byte
		want   error
		text   string
	}{
		"reflection":   {reflect, func(_ *transcript, p []byte) []byte { return append(bytes.Clone(p), 0) }, hawser.ErrUnauthenticated, "does not have the cluster secret"},
		"wrong role":   {asB, func(x *transcript, _ []byte) []byte { return ok(x.prove(testSecret, roleDialer)) }, hawser.ErrUnauthenticated, "secret"},
		"wrong secret": {asB, func(x *transcript, _ []byte) []byte { return ok(x.prove([]byte("wrong"), roleAcceptor)) }, hawser.ErrUnauthenticated, "secret"},
		"other session": {asB, func(x *transcript, _ []byte) []byte {
			y := *x
			y.ekm = make([]byte, ekmSize)
			return ok(y.prove(testSecret, roleAcceptor))
		}, hawser.ErrUnauthenticated, "secret"},
		"short proof": {asB, func(*transcript, []byte) []byte { return make([]byte, proofSize) }, hawser.ErrUnavailable, ""},
		"format": {func([helloSize]byte) []byte {
			h := goodHello.encode()
			h[9] = 3
			return h[:]
		}, nil, hawser.ErrUnavailable, "format 3"},
		"not hawser":  {func([helloSize]byte) []byte { return bytes.Repeat([]byte("x"), helloSize) }, nil, hawser.ErrUnauthenticated, "not a peer port"},
		"other kind":  {func([helloSize]byte) []byte { h := goodHello.encode(); return h[:] }, nil, hawser.ErrUnavailable, "asked for a raft stream, got a rpc stream"},
		"new verdict": {asB, func(x *transcript, _ []byte) []byte { p := x.prove(testSecret, roleAcceptor); return append(p[:], 99) }, hawser.ErrUnavailable, "reason code 99"},
		"none":        {asB, func(x *transcript, _ []byte) []byte { return ok(x.prove(testSecret, roleAcceptor)) }, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := start(t, "a")
			a.book["b"] = impostor(t, c.first, c.second)
			stream, err := a.Raft().Dial("b", 500*time.Millisecond)
			if err == nil {
				_ = stream.Close()
			}
			if !errors.Is(err, c.want) || err != nil && !strings.Contains(err.Error(), c.text) {
				t.Errorf("error = %v, want %v with %q", err, c.want, c.text)
			}
		})
	}
}

// Claim: connections that stall during or after the TLS handshake do not block valid connections,
// even if their number far exceeds the handshake limit. The port eventually closes the stalled
// connections.
func TestHandshake_SlowOnesDoNotBlock(t *testing.T) {
	b := start(t, "b", func(_ *node, c *Config) { c.maxHandshakes, c.handshakeTimeout = 4, 3*time.Second })
	a := start(t, "a").knows(b)
	var stalled []net.Conn
	for i := range 40 {
		var c net.Conn
		var err error
		if i%2 == 0 {
			c, err = net.Dial("tcp", b.address)
		} else {
			c = dialTLS(t, b.address).Conn
		}
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		stalled = append(stalled, c)
	}
	begin := time.Now()
	if _, err := a.peer(t, "b").Term(t.Context(), &peerpb.TermRequest{}); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(begin); took > 15*time.Second { // waiting for each stalled connection in turn would take 30 s
		t.Errorf("a good call took %v beside stalled handshakes", took)
	}
	if n := len(b.handshakes.slots); n > 4 {
		t.Errorf("%d handshakes are under way", n)
	}
	for i, c := range stalled {
		_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := io.ReadAll(c); isTimeout(err) {
			t.Fatalf("stalled connection %d is still open", i)
		}
	}
}

// Claim: a flood of bad handshakes produces about one log line per second, which counts the
// suppressed lines. Clients that send nothing produce no log lines.
func TestHandshake_LogsAreLimited(t *testing.T) {
	b := start(t, "b")
	begin := time.Now()
	for i := range 100 {
		c, err := net.Dial("tcp", b.address)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = fmt.Fprintf(c, "garbage %d", i)
		_ = c.(*net.TCPConn).CloseWrite()
		_, _ = io.ReadAll(c)
		_ = c.Close()
	}
	within(t, time.Minute, "it is logged", func() bool { return b.log.String() != "" })
	if n, limit := strings.Count(b.log.String(), "\n"), 2+int(time.Since(begin)/time.Second); n > limit {
		t.Errorf("%d lines, want at most %d", n, limit)
	}
	quiet := start(t, "quiet")
	for range 20 {
		c, err := net.Dial("tcp", quiet.address)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.(*net.TCPConn).CloseWrite()
		_, _ = io.ReadAll(c)
		_ = c.Close()
	}
	if s := quiet.log.String(); s != "" {
		t.Errorf("silent clients are logged: %s", s)
	}
}

// Claim: every valid first message of a handshake (hello) is unchanged after encoding and decoding,
// even with extreme values.
func TestHello_RoundTrip(t *testing.T) {
	for _, h := range []hello{
		{kind: kindRaft, identity: Identity{NodeID: "a"}},
		{kind: kindRPC, identity: Identity{ClusterID: [16]byte{15: 1}, NodeID: strings.Repeat("~", MaxNodeID)}},
		{kind: kindLiveness, identity: Identity{NodeID: "a", BootID: 1<<64 - 1}},
	} {
		if got, err := decodeHello(h.encode()); err != nil || got != h {
			t.Errorf("%+v became %+v, %v", h, got, err)
		}
	}
}

// Claim: the decoder ignores the reserved bytes of the handshake's first message, so that a later
// version may use them.
func TestHello_IgnoresReservedBytes(t *testing.T) {
	b := goodHello.encode()
	b[11], b[100], b[107] = 1, 2, 3
	if got, err := decodeHello(b); err != nil || got != goodHello {
		t.Errorf("%+v, %v", got, err)
	}
}

// Claim: no input makes the decoder of the handshake's first message panic, or accept a node ID
// that is unsafe to print. Every accepted message keeps its meaning when it is encoded again.
func FuzzHello(f *testing.F) {
	good := goodHello.encode()
	f.Add(good[:])
	f.Add(good[:50])
	f.Add([]byte(helloMagic))
	long := hello{kind: kindRaft, identity: Identity{NodeID: strings.Repeat("x", MaxNodeID)}}.encode()
	f.Add(long[:])
	f.Fuzz(func(t *testing.T, in []byte) {
		var b [helloSize]byte
		copy(b[:], in)
		h, err := decodeHello(b)
		if err != nil {
			return
		}
		if err := checkNodeID(h.identity.NodeID); err != nil {
			t.Fatal(err)
		}
		if again, err := decodeHello(h.encode()); err != nil || again != h {
			t.Fatalf("%+v became %+v, %v", h, again, err)
		}
	})
}

// Claim: a dial to another port of a node, such as the client port, fails with an error that names
// the right port.
func TestGreetError_OfAnotherPort(t *testing.T) {
	ours, theirs := net.Pipe()
	go func() {
		defer func() { _ = theirs.Close() }()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		_, _ = io.WriteString(theirs, "HTTP/1.1 400 Bad Request\r\n\r\n")
	}()
	err := tls.Client(ours, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(t.Context()) //nolint:gosec // the test verifies no certificate
	_ = ours.Close()
	if err = greetError("127.0.0.1:7420", err); !errors.Is(err, hawser.ErrUnavailable) || !strings.Contains(err.Error(), "--peer-addr") {
		t.Errorf("got %v", err)
	}
}
