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
	shares "github.com/hawserdb/hawser/internal/share"
)

const (
	// maxStates and maxStateBytes bound the requests under way that carry states, and the
	// memory for these.
	maxStates     = 256
	maxStateBytes = 1 << 30
	// maxJSON is the longest body that is no state.
	maxJSON = 1 << 20
	// piece is the memory that a body gets at first.
	piece = 1 << 20
	// patience is how long a client may take to send the next step of a body, or to take a short answer.
	patience = 10 * time.Second
	step     = 64 << 10
	// longPatience is for each step of a long answer: the kernel takes no more until it has sent a megabyte or two.
	longPatience = time.Minute
)

// load bounds what requests hold together. One identity gets seven eighths of what the others have left.
type load struct{ requests, bytes *shares.Places }

func newLoad(requests, bytes int) *load {
	const weight = 7
	return &load{shares.New(requests, weight), shares.New(bytes, weight)}
}

// share is what one request holds of a load.
type share struct {
	load     *load
	identity string
	bytes    int
}

var errLoad error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "request", Msg: "this node handles as many states as it may; repeat it after a moment, or at another node",
}

// begin admits a request of an identity. The caller calls end in any case.
func (l *load) begin(identity string) (*share, error) {
	if !l.requests.Take(identity, 1) {
		return &share{}, errLoad
	}
	return &share{load: l, identity: identity}, nil
}

// grow takes room for n bytes more.
func (s *share) grow(n int) error {
	if n > 0 && !s.load.bytes.Take(s.identity, n) {
		return errLoad
	}
	s.bytes += max(n, 0)
	return nil
}

// shrink gives back the room that grow took.
func (s *share) shrink() {
	s.load.bytes.Release(s.identity, s.bytes)
	s.bytes = 0
}

// end gives back everything. It may be called again.
func (s *share) end() {
	if s.load != nil {
		s.shrink()
		s.load.requests.Release(s.identity, 1)
		s.load = nil
	}
}

// readBody reads a body of at most limit bytes, piece by piece: a client gets memory for what
// it has sent, not for what it says that it will send. After an error the time for the rest stays
// bounded: the server reads it before it answers.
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
	for due := 0; ; {
		if len(body) == cap(body) {
			bigger := min(max(2*cap(body), piece), expected+1) // one more, to meet the end
			if err := s.grow(bigger - cap(body)); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, bigger), body...)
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
