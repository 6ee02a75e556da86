// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var ipA, ipB = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")

const portB = "127.0.0.2:1"

func fromA(from, _ netip.Addr) bool { return from == ipA }

// pair is two hosts with a stream between them.
type pair struct {
	*Net
	a, b     *Host
	atA, atB net.Conn
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func withPair(t *testing.T, f func(*testing.T, pair)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		p := pair{Net: n, a: n.Host(ipA), b: n.Host(ipB)}
		defer p.a.Kill()
		defer p.b.Kill()
		l := must(p.b.Listen(t.Context(), "tcp", portB))
		p.atA = must(p.a.DialContext(t.Context(), "tcp", portB))
		p.atB = must(l.Accept())
		f(t, p)
	})
}

// readWithin reads what arrives within a minute.
func readWithin(c net.Conn) (string, error) {
	c.SetReadDeadline(time.Now().Add(time.Minute))
	b := make([]byte, 100)
	n, err := c.Read(b)
	return string(b[:n]), err
}

// Claim: over a slow and lossy link, all bytes arrive late but in order, even if there are more
// bytes than fit in the window.
func TestStream_KeepsOrderOverPoorLink(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Inject(Fault{Matches: fromA, Loss: 0.3, Delay: 10 * time.Millisecond})
		sent := make([]byte, 3*window)
		rand.NewChaCha8([32]byte{}).Read(sent)
		go func() {
			for at := 0; at < len(sent); at += 30_000 {
				p.atA.Write(sent[at:min(at+30_000, len(sent))])
			}
			p.atA.Close()
		}()
		began := time.Now()
		if got, err := io.ReadAll(p.atB); err != nil || !bytes.Equal(got, sent) || time.Since(began) < retransmit {
			t.Errorf("%d bytes arrived after %s, %v; want the %d that were sent, late", len(got), time.Since(began), err, len(sent))
		}
	})
}

// Claim: a one-way network partition holds back the data in that direction until the partition is
// removed. It blocks dials in both directions, and eventually blocks the writer.
func TestStream_OneWayCut(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		remove := p.Inject(Fault{Matches: fromA, Cut: true})
		p.atA.Write([]byte("there"))
		p.atB.Write([]byte("back"))
		if got, err := readWithin(p.atB); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("through the cut: %q, %v", got, err)
		}
		if got, err := readWithin(p.atA); got != "back" {
			t.Errorf("against the cut: %q, %v", got, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := p.b.DialContext(ctx, "tcp", "127.0.0.1:1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("dial whose answer is cut: %v", err)
		}
		p.atA.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := p.atA.Write(make([]byte, window)); n != window-len("there") || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("write beyond the window: %d, %v", n, err)
		}
		time.AfterFunc(time.Second, remove)
		if got, err := readWithin(p.atB); err != nil || got[:5] != "there" {
			t.Errorf("after the cut: %q, %v", got, err)
		}
	})
}

// Claim: a killed process's last bytes arrive, its ports are freed, and it can no longer connect.
func TestHost_Kill(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.atB.Write([]byte("last"))
		p.b.Kill()
		if got, err := io.ReadAll(p.atA); string(got) != "last" || err != nil {
			t.Errorf("read %q, %v", got, err)
		}
		p.atA.Write([]byte("x"))
		if _, err := p.atA.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("second write: %v", err)
		}
		if _, err := p.a.DialContext(t.Context(), "tcp", portB); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial to the killed: %v", err)
		}
		must(p.Host(ipB).Listen(t.Context(), "tcp", portB))
		if _, err := p.b.DialContext(t.Context(), "tcp", portB); !errors.Is(err, net.ErrClosed) {
			t.Errorf("dial by the killed: %v", err)
		}
	})
}

// Claim: over a slow link, writes to a killed process fail only after the end of its stream has arrived.
func TestHost_KillOverSlowLink(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Inject(Fault{Matches: func(from, _ netip.Addr) bool { return from == ipB }, Latency: time.Second})
		p.b.Kill()
		for range 2 {
			if _, err := p.atA.Write([]byte("x")); err != nil {
				t.Fatalf("write before the end arrives: %v", err)
			}
		}
		if _, err := readWithin(p.atA); !errors.Is(err, io.EOF) {
			t.Fatalf("read: %v", err)
		}
		p.atA.Write([]byte("x"))
		if _, err := p.atA.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("second write after the end: %v", err)
		}
	})
}

// Claim: a reset wakes a reader with an error.
func TestNet_Reset(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		time.AfterFunc(time.Second, func() { p.Reset(fromA) })
		if _, err := readWithin(p.atB); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read: %v", err)
		}
	})
}

// Claim: a healthy link delivers all packets, a lossy link delivers some, and a cut link delivers
// none.
func TestPackets_AreLost(t *testing.T) {
	for _, tt := range []struct {
		fault       Fault
		least, most int
	}{{Fault{}, 100, 100}, {Fault{Loss: 0.5}, 30, 70}, {Fault{Cut: true}, 0, 0}} {
		withPair(t, func(t *testing.T, p pair) {
			from, to := must(p.a.ListenPacket(t.Context(), "udp", "127.0.0.1:0")), must(p.b.ListenPacket(t.Context(), "udp", portB))
			tt.fault.Matches = fromA
			p.Inject(tt.fault)
			for range 100 {
				must(from.WriteTo([]byte("x"), to.LocalAddr()))
			}
			time.AfterFunc(time.Second, func() { to.Close() })
			got := 0
			for _, _, err := to.ReadFrom(nil); err == nil; _, _, err = to.ReadFrom(nil) {
				got++
			}
			if got < tt.least || got > tt.most {
				t.Errorf("%+v: %d of 100 packets arrived", tt.fault, got)
			}
		})
	}
}
