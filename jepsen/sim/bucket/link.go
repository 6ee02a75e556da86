// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

// Kind is a kind of fault.
type Kind int

const (
	// Drop closes the connection before the response, so the client's error wraps io.EOF. Some of the
	// dropped requests take effect.
	Drop Kind = iota + 1
	// Cut breaks the connection at a random offset of the response's body.
	Cut
	// Stall makes the connection silent, before the response or at a random offset of its body. The
	// connection stays silent after the fault has ended.
	Stall
	// Throttle responds with status 429 or 503.
	Throttle
	// Stale makes listings show the objects that existed when the fault began.
	Stale
	// Full rejects uploads while the bucket has as many objects as it had when the fault began.
	Full
)

// Fault describes a fault of the bucket.
type Fault struct {
	Kind Kind
	// Rate is the probability that the fault hits a request.
	Rate float64
	// Burst is the max number of a link's further requests that the fault hits after such a request. A
	// burst exhausts the client's retries.
	Burst int
	// DownloadsOnly limits the fault to the requests that read an object's content.
	DownloadsOnly bool
	// If Count is not 0, the fault lets Skip requests pass, and can hit only the next Count requests.
	Skip, Count int
}

// injected is an active fault.
type injected struct {
	Fault

	// objects holds the objects that existed when the fault began.
	objects map[string]object
	// left counts the remaining requests of each link's burst.
	left map[*Link]int
	// seen counts the requests so far.
	seen int
}

// Inject begins a fault, which lasts until heal is called.
func (b *Bucket) Inject(f Fault) (heal func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	active := &injected{Fault: f, objects: maps.Clone(b.objects), left: map[*Link]int{}}
	b.faults = append(b.faults, active)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.faults = slices.DeleteFunc(b.faults, func(other *injected) bool { return other == active })
	}
}

// IsHealthy reports whether no request is stalled, and no fault is active that affects reads.
func (b *Bucket) IsHealthy() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stalls == 0 && !slices.ContainsFunc(b.faults, func(f *injected) bool { return f.Kind != Full })
}

// isFullLocked reports whether the bucket rejects uploads.
func (b *Bucket) isFullLocked() bool {
	return slices.ContainsFunc(b.faults, func(f *injected) bool { return f.Kind == Full && len(b.objects) >= len(f.objects) })
}

// listedLocked returns the objects that a listing shows.
func (b *Bucket) listedLocked() map[string]object {
	for _, f := range b.faults {
		if f.Kind == Stale && b.rng.Float64() < f.Rate {
			return f.objects
		}
	}
	return b.objects
}

// MaxLatency is the max duration of a request without faults.
const MaxLatency = 20 * time.Millisecond

// A client must abandon a silent download within MaxDownloadStall, and any other silent request within
// MaxStall. An upload may wait one more second for each uploadBytesPerSecond, because a proxy may have
// buffered it.
const (
	MaxDownloadStall     = 30 * time.Second
	MaxStall             = 70 * time.Second
	uploadBytesPerSecond = 256 << 10
)

// Link is the connection of one process to a bucket. It implements http.RoundTripper.
type Link struct {
	Bucket *Bucket
	// Name identifies the process in a [Change].
	Name string
	// Killed is closed when the process has died. Its requests then have no effect. It may be nil.
	Killed <-chan struct{}
	// OnHang is called if the process waits longer for a stalled request than it may.
	OnHang func(error)
}

// fate holds the random choices for one request.
type fate struct {
	// kind is the fault that hits the request, or 0.
	kind    Kind
	latency time.Duration
	// isEarly selects one of the two variants of a fault. share is the part of the body that arrives.
	isEarly bool
	share   float64
}

func isDownload(r *http.Request) bool { return r.Header.Get("Range") != "" }

func (l *Link) draw(r *http.Request) fate {
	b := l.Bucket
	b.mu.Lock()
	defer b.mu.Unlock()
	drawn := fate{latency: time.Duration(b.rng.Int64N(int64(MaxLatency))), isEarly: b.rng.IntN(2) == 0, share: b.rng.Float64()}
	if b.rng.IntN(4) == 0 {
		drawn.share = 0
	}
	for _, f := range b.faults {
		if f.Kind == Stale || f.Kind == Full || f.DownloadsOnly && !isDownload(r) {
			continue
		}
		switch f.seen++; {
		case f.Count > 0 && (f.seen <= f.Skip || f.seen > f.Skip+f.Count):
			continue
		case f.left[l] > 0:
			f.left[l]--
		case b.rng.Float64() < f.Rate:
			f.left[l] = b.rng.IntN(f.Burst + 1)
		default:
			continue
		}
		drawn.kind = f.Kind
		break
	}
	return drawn
}

var (
	errKilled  = errors.New("the process was killed")
	errDropped = fmt.Errorf("the simulated connection was closed: %w", io.EOF)
)

func (l *Link) isKilled() bool {
	select {
	case <-l.Killed:
		return true
	default:
		return false
	}
}

// RoundTrip implements http.RoundTripper.
func (l *Link) RoundTrip(r *http.Request) (*http.Response, error) {
	var body bytes.Buffer
	if r.Body != nil {
		body.Grow(int(max(r.ContentLength, 0)) + bytes.MinRead)
		_, err := body.ReadFrom(r.Body)
		if err := errors.Join(err, r.Body.Close()); err != nil {
			return nil, err
		}
	}
	f := l.draw(r)
	switch {
	case !async.Sleep(r.Context(), f.latency):
		return nil, context.Cause(r.Context())
	case l.isKilled():
		return nil, errKilled
	case f.kind == Drop && f.isEarly:
		return nil, errDropped
	case f.kind == Stall && f.isEarly:
		return nil, l.stall(r)
	case f.kind == Throttle:
		refusal := errorReply(http.StatusServiceUnavailable, "SlowDown")
		if f.isEarly {
			refusal = errorReply(http.StatusTooManyRequests, "TooManyRequests")
			refusal.header = http.Header{"Retry-After": {"1"}}
		}
		return refusal.response(r, bytes.NewReader(refusal.body)), nil
	}
	return l.deliver(r, l.Bucket.serve(l.Name, r, body.Bytes()), f)
}

// deliver returns the response to a request that has taken effect.
func (l *Link) deliver(r *http.Request, answer reply, f fate) (*http.Response, error) {
	hasBody := len(answer.body) > 0 && r.Method != http.MethodHead
	var fail func() error
	switch {
	case f.kind == Drop:
		return nil, errDropped
	case f.kind == Stall && !hasBody:
		return nil, l.stall(r)
	case f.kind == Stall:
		fail = func() error { return l.stall(r) }
	case f.kind == Cut && hasBody && f.isEarly:
		fail = func() error { return fmt.Errorf("read: %w", syscall.ECONNRESET) }
	case f.kind == Cut && hasBody:
		fail = func() error { return io.ErrUnexpectedEOF }
	default:
		return answer.response(r, bytes.NewReader(answer.body)), nil
	}
	arrives := answer.body[:int(f.share*float64(len(answer.body)))]
	return answer.response(r, io.MultiReader(bytes.NewReader(arrives), &brokenBody{fail: fail})), nil
}

// brokenBody is the part of a body that never arrives.
type brokenBody struct {
	fail func() error
	err  error
}

// Read implements io.Reader.
func (b *brokenBody) Read([]byte) (int, error) {
	if b.err == nil {
		b.err = b.fail()
	}
	return 0, b.err
}

// stall waits until the client abandons the request, and returns the client's reason.
func (l *Link) stall(r *http.Request) error {
	count := func(n int) {
		l.Bucket.mu.Lock()
		defer l.Bucket.mu.Unlock()
		l.Bucket.stalls += n
	}
	count(1)
	defer count(-1)
	limit := MaxStall + time.Duration(r.ContentLength/uploadBytesPerSecond)*time.Second
	if isDownload(r) {
		limit = MaxDownloadStall
	}
	// Wait in steps, so that a pause of the process does not count.
	for left := limit; left > 0; left -= time.Second {
		if !async.Sleep(r.Context(), time.Second) {
			return context.Cause(r.Context())
		}
		if l.isKilled() {
			return errKilled
		}
	}
	err := fmt.Errorf("%s still waits for %s %s after %s of silence", l.Name, r.Method, r.URL.RequestURI(), limit)
	l.OnHang(err)
	return err
}
