// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// maxStates and maxStateBytes bound the requests under way that carry states, and the
	// memory for these.
	maxStates     = 256
	maxStateBytes = 1 << 30
	// mostOfOne is what one request may hold.
	mostOfOne = maxStateBytes / 4 * 3
	// Large states leave a sixteenth of the room to those of at most one piece.
	smallShare = 16
	// maxJSON is the longest body that is no state.
	maxJSON = 1 << 20
	// piece is the memory that a body gets at first.
	piece = 1 << 20
	// patience is how long a client may take to send the next step of a body, or to take a short answer.
	patience = 10 * time.Second
	step     = 64 << 10
	// longPatience is for each step of a long answer: the kernel takes no more until it has sent a megabyte or two.
	longPatience = time.Minute
	// brisk is the time, beside patience, in which a body must be on course to arrive to keep room for its rest.
	brisk = time.Minute
)

// load bounds what requests hold together. One identity gets seven eighths of what the others have left.
type load struct {
	requests, bytes *flowcontrol.Places
	// large counts the bytes of those that hold more than a piece once more, against a lower bound.
	large *flowcontrol.Places
}

func newLoad(requests, bytes int) *load {
	const weight = 7
	return &load{flowcontrol.NewPlaces(requests, weight), flowcontrol.NewPlaces(bytes, weight), flowcontrol.NewPlaces(bytes-bytes/smallShare, weight)}
}

// share is what one request holds of a load. It is for the request's goroutine.
type share struct {
	load     *load
	identity string
	bytes    int
}

var errLoad error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "request", Msg: "this node is at its limit of concurrent state transfers; retry in a moment, or at another node",
}

// begin admits a request of an identity. The caller calls end in any case.
func (l *load) begin(identity string) (*share, error) {
	if !l.requests.Take(identity, 1) {
		return &share{}, errLoad
	}
	return &share{load: l, identity: identity}, nil
}

// beyondPiece returns how many of the bytes that a request holds count as large.
func beyondPiece(bytes int) int { return max(bytes-piece, 0) }

// grow takes room for n bytes more.
func (s *share) grow(n int) error {
	if n <= 0 {
		return nil
	}
	large := beyondPiece(s.bytes+n) - beyondPiece(s.bytes)
	if !s.load.large.Take("", large) {
		return errLoad
	}
	if !s.load.bytes.Take(s.identity, n) {
		s.load.large.Release("", large)
		return errLoad
	}
	s.bytes += n
	return nil
}

// shrink gives back the room of n bytes that grow took.
func (s *share) shrink(n int) {
	s.load.large.Release("", beyondPiece(s.bytes)-beyondPiece(s.bytes-n))
	s.load.bytes.Release(s.identity, n)
	s.bytes -= n
}

// Restoring implements shares.Room. It asks for no more than a request can get on an idle node, so
// that every state can be restored.
func (s *share) Restoring(state, work int) (done func(keeps bool), err error) {
	all := max(min(state+work, mostOfOne-s.bytes), 0)
	if err := s.grow(all); err != nil {
		return nil, err
	}
	return func(keeps bool) {
		if keeps {
			all -= min(state, all)
		}
		s.shrink(all)
	}, nil
}

// end gives back everything. It may be called again.
func (s *share) end() {
	if s.load != nil {
		s.shrink(s.bytes)
		s.load.requests.Release(s.identity, 1)
		s.load = nil
	}
}

// roomFor returns the memory for a body of which sent bytes have taken so long. A client gets one piece,
// and when it has sent that, all that it has announced. A slow one gets twice what it has sent, or a few
// of them would keep other large states out for hours.
func roomFor(sent int, announced int64, took time.Duration) int {
	if sent >= piece && announced > 0 && (took-patience).Seconds() < brisk.Seconds()*float64(sent)/float64(announced) {
		return int(announced) + 1 // one more, to meet the end
	}
	return max(2*sent, piece)
}

// readBody reads a body of at most limit bytes, or answers that there is no room for it. After an error
// the time for the rest stays bounded: the server reads it before it answers.
func readBody(w http.ResponseWriter, r *http.Request, s *share, limit int) ([]byte, error) {
	if r.ContentLength > int64(limit) {
		return nil, tooLarge(r, limit)
	}
	expected := limit
	if r.ContentLength >= 0 {
		expected = int(r.ContentLength)
	}
	control, tracked := http.NewResponseController(w), progressOf(r.Context())
	var body []byte
	for due, began := 0, time.Now(); ; {
		if room := min(roomFor(len(body), r.ContentLength, time.Since(began)), expected+1); len(body) == cap(body) || room < cap(body) {
			if err := s.grow(room - cap(body)); err != nil {
				return nil, err
			}
			s.shrink(max(cap(body)-room, 0))
			body = append(make([]byte, 0, room), body...)
		}
		if len(body) >= due {
			_ = control.SetReadDeadline(time.Now().Add(patience)) // fails where a test serves without a connection
			due = len(body) + step
		}
		tracked.wait()
		n, err := r.Body.Read(body[len(body):cap(body)])
		tracked.moved()
		body = body[:len(body)+n]
		switch {
		case len(body) > limit:
			return nil, tooLarge(r, limit)
		case errors.Is(err, io.EOF):
			_ = control.SetReadDeadline(time.Time{}) // it would end the request's context
			return body, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, refuse(hawser.CodeDeadline, r, "the body did not arrive in time; nothing was executed")
		case err != nil:
			return nil, refuse(hawser.CodeCanceled, r, "the body ended too early; nothing was executed")
		}
	}
}

// writeBody writes a body, or a part of it, for as long as the client goes on taking it.
func writeBody(w http.ResponseWriter, r *http.Request, body []byte) error {
	tracked := progressOf(r.Context())
	for next := range slices.Chunk(body, step) {
		if len(body) > step {
			allowWrite(w, longPatience)
		}
		tracked.wait()
		if _, err := w.Write(next); err != nil {
			return fmt.Errorf("write the answer: %w", err)
		}
		tracked.moved()
	}
	return nil
}

// allowWrite gives the client so long to take what is written next.
func allowWrite(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(d)) // fails where a test serves without a connection
}

func tooLarge(r *http.Request, limit int) error {
	return refuse(hawser.CodeTooLarge, r, fmt.Sprintf("the body is longer than %d bytes", limit))
}
