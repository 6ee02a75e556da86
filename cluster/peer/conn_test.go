// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
)

// fakeConn records writes, and returns its initial data in a single read.
type fakeConn struct {
	net.Conn
	writes [][]byte
	failed error
	input  []byte
	reads  int
}

func (c *fakeConn) Write(b []byte) (int, error) {
	if c.failed != nil {
		return 0, c.failed
	}
	c.writes = append(c.writes, bytes.Clone(b))
	return len(b), nil
}

func (c *fakeConn) Read(b []byte) (int, error) {
	c.reads++
	if len(c.input) == 0 {
		return 0, io.EOF
	}
	n := copy(b, c.input)
	c.input = c.input[n:]
	return n, nil
}

// records writes b in pieces, as TLS does.
type records struct{ io.Writer }

func (w records) Write(b []byte) (int, error) {
	for i := 0; i < len(b); i += 10 {
		if _, err := w.Writer.Write(b[i:min(i+10, len(b))]); err != nil {
			return i, err
		}
	}
	return len(b), nil
}

// Claim: the records of a message are written together, and each handshake record is written
// immediately.
func TestBufferedConn_BatchesWrites(t *testing.T) {
	under := &fakeConn{}
	g := &bufferedConn{Conn: under}
	message := bytes.Repeat([]byte("0123456789abcdef"), 64)
	if _, err := (records{g}).Write(message[:30]); err != nil || len(under.writes) != 3 {
		t.Fatalf("before: %v, %d writes, want 3", err, len(under.writes))
	}
	if n, err := g.writeBatch(records{g}, message); err != nil || n != len(message) {
		t.Fatalf("%d, %v", n, err)
	}
	if len(under.writes) != 4 || !bytes.Equal(under.writes[3], message) {
		t.Errorf("%d writes, want one of the whole message", len(under.writes)-3)
	}
	long := make([]byte, 2*maxBuffered+100)
	if _, err := g.writeBatch(records{g}, long); err != nil || len(under.writes) != 7 {
		t.Errorf("a long message: %v, %d writes, want 3", err, len(under.writes)-4)
	}
}

// Claim: a failed write returns its error, and nothing is written afterwards.
func TestBufferedConn_StopsAfterAnError(t *testing.T) {
	under := &fakeConn{failed: errors.New("cut off")}
	g := &bufferedConn{Conn: under}
	if _, err := g.writeBatch(records{g}, make([]byte, 30)); !errors.Is(err, under.failed) {
		t.Errorf("%v, want %v", err, under.failed)
	}
	want := under.failed
	under.failed = nil
	if _, err := g.writeBatch(records{g}, make([]byte, 30)); !errors.Is(err, want) || len(under.writes) > 0 {
		t.Errorf("%v and %d writes after an error", err, len(under.writes))
	}
}

// Claim: all available data is read at once, and returned in pieces of any requested size.
func TestBufferedConn_ReadsAhead(t *testing.T) {
	input := bytes.Repeat([]byte("0123456789abcdef"), 64)
	under := &fakeConn{input: bytes.Clone(input)}
	g := &bufferedConn{Conn: under, readBuf: make([]byte, readAhead)}
	got := make([]byte, len(input))
	for i := 0; i < len(got); i += 16 {
		if _, err := io.ReadFull(g, got[i:i+16]); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(got, input) || under.reads != 1 {
		t.Errorf("%d reads, want 1; the bytes are the same: %t", under.reads, bytes.Equal(got, input))
	}
	if _, err := g.Read(got); !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %v", err)
	}
}
