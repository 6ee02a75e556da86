// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// maxSpares is the number of unused Raft streams per node. A new leader needs one for heartbeats,
	// and one for entries.
	maxSpares = 2
	// spareLifetime is shorter than the 30 s after which a node closes an idle Raft stream. The
	// replacement of a stream begins spareOverlap before its end.
	spareLifetime = 25 * time.Second
	spareOverlap  = 5 * time.Second
	// sparePause is the delay after a failed dial of a spare stream.
	sparePause = time.Second
)

// spare is a Raft stream that was opened before Raft needs it.
type spare struct {
	nodeID string
	began  time.Time
	// conn is nil during the dial. It is guarded by Port.mu.
	conn *authConn
	// ended has capacity 1, and receives the error of the read that watches conn.
	ended chan error
}

// Prepare opens the connections to a node that an election needs, because each handshake takes four
// round trips. It does not block. Call it every few seconds, because unused streams expire.
func (p *Port) Prepare(nodeID string) {
	if cc, err := p.Conn(nodeID); err == nil {
		cc.Connect()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	missing := maxSpares
	for _, s := range p.spares {
		if s.nodeID == nodeID && time.Since(s.began) < spareLifetime-spareOverlap {
			missing--
		}
	}
	for ; missing > 0 && p.open.begin(); missing-- {
		s := &spare{nodeID: nodeID, began: time.Now(), ended: make(chan error, 1)}
		p.spares = append(p.spares, s)
		go func() {
			defer p.open.done()
			ctx, cancel := p.untilClosed()
			defer cancel()
			p.keepSpare(ctx, s)
		}()
	}
}

// keepSpare dials a stream, and watches it until it is taken, is closed or expires.
func (p *Port) keepSpare(ctx context.Context, s *spare) {
	c, err := p.dialNode(ctx, s.nodeID, kindRaft)
	if err != nil {
		async.Sleep(ctx, sparePause)
		p.removeSpare(func(other *spare) bool { return other == s })
		return
	}
	_ = c.SetReadDeadline(s.began.Add(spareLifetime)) // fails only if c is closed, and then so does Read
	p.mu.Lock()
	s.conn = c
	p.mu.Unlock()
	_, err = c.Read(make([]byte, 1))
	s.ended <- err
	if p.removeSpare(func(other *spare) bool { return other == s }) != nil {
		c.abandon()
	}
}

// removeSpare removes the first spare stream that matches, and returns it or nil. The caller then owns it.
func (p *Port) removeSpare(matches func(*spare) bool) *spare {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.spares, matches)
	if i < 0 {
		return nil
	}
	s := p.spares[i]
	p.spares = slices.Delete(p.spares, i, i+1)
	return s
}

// takeSpare returns an unused Raft stream to a node, or nil.
func (p *Port) takeSpare(nodeID string) *authConn {
	s := p.removeSpare(func(s *spare) bool { return s.nodeID == nodeID && s.conn != nil })
	if s == nil {
		return nil
	}
	_ = s.conn.SetReadDeadline(time.Now()) // ends the read of keepSpare
	if !errors.Is(<-s.ended, os.ErrDeadlineExceeded) || s.conn.SetReadDeadline(time.Time{}) != nil {
		s.conn.abandon()
		return nil
	}
	return s.conn
}
