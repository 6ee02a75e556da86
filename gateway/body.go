// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// maxStates limits the requests in flight that carry states.
	maxStates = 256
	// minStateBytes and maxStateBytes bound the limit on their total memory; see [stateBytesFor].
	minStateBytes, maxStateBytes = 32 << 20, 1 << 30
	// uncachedMemory is the part of a node's memory that does not count toward the size of the state cache.
	uncachedMemory = 256 << 20
	// smallShare sets the memory reserved for small states to 1/smallShare of the total. A state is
	// small if it fits in a body's initial buffer.
	smallShare = 16
	// maxJSON limits a body that is not a state.
	maxJSON = 1 << 20
	// initialBufferSize is the size of a body's initial buffer.
	initialBufferSize = 1 << 20
	// ioTimeout is the time that a client gets to send the next chunk of a body, or to read a short
	// response. chunkSize is the size of that chunk in bytes.
	ioTimeout = 10 * time.Second
	chunkSize = 64 << 10
	// longWriteTimeout limits the write of each chunk of a long response. It is longer than
	// ioTimeout, because the kernel accepts no more data until it has sent a megabyte or two.
	longWriteTimeout = time.Minute
	// fastUploadTime defines a fast upload. A body keeps its full memory reservation only if, at
	// its current rate, it will be complete within fastUploadTime plus ioTimeout.
	fastUploadTime = time.Minute
)

// stateLimiter limits the number and the total memory of the requests that carry states. One
// identity may use seven eighths of the capacity that other identities leave free.
type stateLimiter struct {
	requests, bytes *flowcontrol.FairSemaphore
	// large limits the memory that requests use for bodies that outgrow their initial buffer. This
	// limit is lower than the total limit, so that some memory remains for small states.
	large *flowcontrol.FairSemaphore
	// maxCharge is the most that one request counts against the limits. A request can get that much
	// on an idle node, so a state that is larger than the limits is still transferred there.
	maxCharge int
	// node is the memory that the requests share with the node's rebuilds. Unlike the other limits, it is
	// never exceeded. It counts the bytes of each request beyond flowcontrol.LargeState.
	node *flowcontrol.Memory
	// reclaim frees the part of node that idle states hold. It is called when node is exhausted.
	reclaim func()
}

// stateBytesFor returns the limit on the memory for states in flight, on a node that may use the given
// bytes of memory. 0 means that the node's memory is unknown.
func stateBytesFor(memory int64) int {
	if memory == 0 {
		return maxStateBytes
	}
	return int(min(max(memory/4, minStateBytes), maxStateBytes))
}

// cachedBytesFor is like stateBytesFor, for the states that the server keeps as bases of deltas.
func cachedBytesFor(memory int64) int64 {
	if memory == 0 {
		return client.DefaultCachedBytes
	}
	return min(max((memory-uncachedMemory)/8, flowcontrol.LargeState), client.DefaultCachedBytes)
}

func newStateLimiter(requests, bytes int) *stateLimiter {
	const weight = 7
	return &stateLimiter{
		requests:  flowcontrol.NewFairSemaphore(requests, weight),
		bytes:     flowcontrol.NewFairSemaphore(bytes, weight),
		large:     flowcontrol.NewFairSemaphore(bytes-bytes/smallShare, weight),
		maxCharge: max(bytes, minStateBytes) / 4 * 3,
		node:      flowcontrol.NewMemory(math.MaxInt64),
		reclaim:   func() {},
	}
}

// reservation is the part of a stateLimiter that one request holds. Only the request's goroutine
// uses it.
type reservation struct {
	load     *stateLimiter
	identity string
	bytes    int
	// nodeBytes is the part of stateLimiter.node that the request holds.
	nodeBytes int64
	// path is the path of the request's URL, for errors.
	path string
}

var errLoad error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "request", Msg: "this node is at its limit of concurrent state transfers; retry in a moment, or at another node",
}

// begin admits a request from an identity. The caller must call end on the result, even after an
// error.
func (l *stateLimiter) begin(identity string) (*reservation, error) {
	if !l.requests.TryAcquire(identity, 1) {
		return &reservation{}, errLoad
	}
	return &reservation{load: l, identity: identity}, nil
}

// beyondInitialBuffer returns the number of bytes by which a reservation exceeds the initial buffer size.
// These bytes count against stateLimiter.large.
func beyondInitialBuffer(bytes int) int { return max(bytes-initialBufferSize, 0) }

// charge returns the amounts by which n bytes above a reservation of base bytes count against
// stateLimiter.bytes and stateLimiter.large.
func (l *stateLimiter) charge(base, n int) (all, large int) {
	from, to := min(base, l.maxCharge), min(base+n, l.maxCharge)
	return to - from, beyondInitialBuffer(to) - beyondInitialBuffer(from)
}

// beyondLargeState returns the part of a reservation that counts against stateLimiter.node.
func beyondLargeState(bytes int) int64 { return int64(max(bytes-flowcontrol.LargeState, 0)) }

// checkFits returns an error if the node is too small for a request that needs the given bytes.
func (l *stateLimiter) checkFits(path string, bytes int) error {
	if beyondLargeState(bytes) <= l.node.Size() {
		return nil
	}
	return hawser.Errorf(hawser.CodeTooLarge, "request", path,
		"it needs %d MiB of memory, but this node has %d MiB for large states; give the node more memory, or use another node",
		(bytes+1<<20-1)>>20, (l.node.Size()+flowcontrol.LargeState)>>20)
}

// takeFromNode takes n bytes of the node's memory, and reports whether they were free.
func (l *stateLimiter) takeFromNode(n int64) bool {
	if n == 0 || l.node.TryAcquire(n) {
		return true
	}
	l.reclaim()
	return l.node.TryAcquire(n)
}

// ReserveRestore implements flowcontrol.MemoryBudget for the requests without a reservation. They only
// inspect a state, so the memory is released when the restore ends.
func (l *stateLimiter) ReserveRestore(state, work int) (done func(keeps bool), err error) {
	if err := l.checkFits("", state+work); err != nil {
		return nil, err
	}
	n := beyondLargeState(state + work)
	if !l.takeFromNode(n) {
		return nil, errLoad
	}
	return func(bool) { l.node.Release(n) }, nil
}

// grow reserves n more bytes. It returns errLoad if they are in use, and an error that matches
// hawser.ErrTooLarge if the node is too small for the whole reservation.
func (s *reservation) grow(n int) error {
	if n <= 0 {
		return nil
	}
	if err := s.load.checkFits(s.path, s.bytes+n); err != nil {
		return err
	}
	all, large := s.load.charge(s.bytes, n)
	if !s.load.large.TryAcquire("", large) {
		return errLoad
	}
	if all > 0 && !s.load.bytes.TryAcquire(s.identity, all) {
		s.load.large.Release("", large)
		return errLoad
	}
	s.bytes += n
	nodeBytes := beyondLargeState(s.bytes)
	if !s.load.takeFromNode(nodeBytes - s.nodeBytes) {
		s.shrink(n)
		return errLoad
	}
	s.nodeBytes = nodeBytes
	return nil
}

// shrink releases n bytes that grow reserved.
func (s *reservation) shrink(n int) {
	s.bytes -= n
	all, large := s.load.charge(s.bytes, n)
	s.load.large.Release("", large)
	s.load.bytes.Release(s.identity, all)
	if surplus := s.nodeBytes - beyondLargeState(s.bytes); surplus > 0 {
		s.nodeBytes -= surplus
		s.load.node.Release(surplus)
	}
}

// detach hands the request's part of the node's memory to the caller, for a state that outlives the request.
// The caller must call release when it has dropped that state.
func (s *reservation) detach() (release func()) {
	node, bytes := s.load.node, s.nodeBytes
	s.nodeBytes = 0
	return func() { node.Release(bytes) }
}

// ReserveRestore implements flowcontrol.MemoryBudget.
func (s *reservation) ReserveRestore(state, work int) (done func(keeps bool), err error) {
	all := state + work
	if err := s.grow(all); err != nil {
		return nil, err
	}
	return func(keeps bool) {
		if keeps {
			all = work
		}
		s.shrink(all)
	}, nil
}

// end releases the whole reservation. It is idempotent.
func (s *reservation) end() {
	if s.load != nil {
		s.shrink(s.bytes)
		s.load.requests.Release(s.identity, 1)
		s.load = nil
	}
}

// bufferSize returns the buffer size for a body, given the number of bytes received so far and the
// time that they took. The first buffer has initialBufferSize bytes. After that, a fast client gets a buffer
// for its announced length. A slow client gets only twice the bytes that it has sent, because
// otherwise a few slow clients could block other large states for hours.
func bufferSize(sent int, announced int64, took time.Duration) int {
	if sent >= initialBufferSize && announced > 0 && (took-ioTimeout).Seconds() < fastUploadTime.Seconds()*float64(sent)/float64(announced) {
		return int(announced) + 1 // one extra byte to detect EOF
	}
	return max(2*sent, initialBufferSize)
}

// readBody reads a body of at most limit bytes, or returns errLoad if memory is unavailable. After
// an error the read deadline stays set, because the server drains the body before it responds.
func readBody(w http.ResponseWriter, r *http.Request, s *reservation, limit int) ([]byte, error) {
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
		if room := min(bufferSize(len(body), r.ContentLength, time.Since(began)), expected+1); len(body) == cap(body) || room < cap(body) {
			if err := s.grow(room - cap(body)); err != nil {
				return nil, err
			}
			s.shrink(max(cap(body)-room, 0))
			body = append(make([]byte, 0, room), body...)
		}
		if len(body) >= due {
			_ = control.SetReadDeadline(time.Now().Add(ioTimeout)) // fails only in tests that have no real connection
			due = len(body) + chunkSize
		}
		tracked.wait()
		n, err := r.Body.Read(body[len(body):cap(body)])
		tracked.moved()
		body = body[:len(body)+n]
		switch {
		case len(body) > limit:
			return nil, tooLarge(r, limit)
		case errors.Is(err, io.EOF):
			_ = control.SetReadDeadline(time.Time{}) // an expired deadline would cancel the request's context
			return body, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, refuse(hawser.CodeDeadline, r, "the body did not arrive in time; nothing was executed")
		case err != nil:
			return nil, refuse(hawser.CodeCanceled, r, "the body ended too early; nothing was executed")
		}
	}
}

// writeBody writes all or part of a response body, for as long as the client keeps reading.
func writeBody(w http.ResponseWriter, r *http.Request, body []byte) error {
	tracked := progressOf(r.Context())
	for next := range slices.Chunk(body, chunkSize) {
		if len(body) > chunkSize {
			allowWrite(w, longWriteTimeout)
		}
		tracked.wait()
		if _, err := w.Write(next); err != nil {
			return fmt.Errorf("write the response: %w", err)
		}
		tracked.moved()
	}
	return nil
}

// allowWrite sets the write deadline to d from now.
func allowWrite(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(d)) // fails only in tests that have no real connection
}

func tooLarge(r *http.Request, limit int) error {
	return refuse(hawser.CodeTooLarge, r, fmt.Sprintf("the body is longer than %d bytes", limit))
}
