// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// probeInterval is the silence after which the client probes a connection that calls are using.
	// Half of it applies if no bytes have followed the latest request.
	probeInterval = time.Second
	// probeTimeout is the time after which an unanswered probe ends the receive-only streams.
	probeTimeout = 2 * time.Second
	// minProbeWait is the lower bound of [monitor.probeWait].
	minProbeWait = 250 * time.Millisecond
	// A node acknowledges an upload only every ackBytes. slowUplink is the rate, in bytes per second,
	// down to which such silence is not mistaken for a dead connection.
	ackBytes   = 128 << 10
	slowUplink = 32 << 10
)

// monitor is the state with which the client detects that an endpoint's connection is dead, as when
// a NAT or a load balancer has forgotten it. gRPC needs 5 to 15 s for that.
//
// Silence proves nothing, because the node may be busy or frozen. So the client probes a silent
// connection, then opens another one, and switches only if the new connection responds first. The
// same rule replaces a connection attempt that hangs, without ending one that is only slow.
//
// A monitor is safe for concurrent use.
type monitor struct {
	// isRunning is set while a goroutine runs [conn.monitorLoop], and after a replacement.
	isRunning atomic.Bool
	// wake has capacity 1, and requests an immediate probe.
	wake chan struct{}
	// attempts counts the attempts of calls in flight, and uploadBytes the size of their requests.
	// slowUploads counts those that must not be interrupted even if the uplink is very slow.
	attempts, uploadBytes, slowUploads atomic.Int64
	// roundTrip is the duration of the latest status request.
	roundTrip atomic.Int64
	// replaced is canceled by markReplaced when a new endpoint takes this endpoint's place.
	replaced     context.Context //nolint:containedctx // notifies the stream that renews leases
	markReplaced context.CancelFunc
}

// probeWait returns the time within which a working connection usually answers a probe.
func (m *monitor) probeWait() time.Duration {
	return min(max(time.Duration(m.roundTrip.Load())*5/4, minProbeWait), probeInterval)
}

// uploadTime returns how long a probe may queue behind the requests in flight.
func (m *monitor) uploadTime() time.Duration {
	if m.slowUploads.Load() > 0 {
		return pingInterval
	}
	return time.Duration(min(m.uploadBytes.Load(), ackBytes)) * time.Second / slowUplink
}

// upload describes the request of an attempt. See the fields of [monitor].
type upload struct {
	bytes  int
	isSlow bool
}

// upload describes the call's request. An import cannot be retried, and a large request that has
// already lost one connection may be the cause of the silence.
func (cl *call) upload() upload {
	if cl.kind == readOnly {
		return upload{}
	}
	isSuspect := cl.reconnected && cl.bytes > slowUplink
	return upload{bytes: cl.bytes, isSlow: cl.shape == listens || isSuspect}
}

// count records the start of an attempt if n is 1, and its end if n is -1.
func (m *monitor) count(u upload, n int64) {
	m.attempts.Add(n)
	m.uploadBytes.Add(n * int64(u.bytes))
	if u.isSlow {
		m.slowUploads.Add(n)
	}
}

// expectResponse monitors e until its node has responded and no attempt is in flight.
func (c *conn) expectResponse(e *endpoint) {
	e.unanswered.Store(true)
	if e.isRunning.CompareAndSwap(false, true) {
		c.spawn(func() { c.monitorLoop(c.ctx, e) })
	}
}

// probeAll probes all open connections at once. Connections usually die together, and a lease would
// expire while the client tried them one by one.
func (c *conn) probeAll() {
	for _, e := range c.router.connected() {
		select {
		case e.wake <- struct{}{}:
		default:
		}
		c.expectResponse(e)
	}
}

// monitorLoop checks e whenever it is silent, until it is idle or replaced.
func (c *conn) monitorLoop(ctx context.Context, e *endpoint) {
	timer := time.NewTimer(probeInterval / 2)
	defer timer.Stop()
	for {
		isDue := true
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		case <-timer.C:
			isDue = e.isProbeDue()
		}
		if isDue && c.replaceIfDead(ctx, e) {
			e.drain(ctx)
			return
		}
		e.isRunning.Store(false) // before the check, so that a concurrent attempt is not missed
		isNeeded := e.attempts.Load() > 0 || e.unanswered.Load() || len(e.wake) > 0
		if !isNeeded || !e.isRunning.CompareAndSwap(false, true) {
			return
		}
		timer.Reset(probeInterval / 2)
	}
}

func (e *endpoint) isProbeDue() bool {
	silence := time.Since(e.lastReceived())
	if e.unanswered.Load() {
		return silence >= probeInterval/2
	}
	return e.attempts.Load() > 0 && silence >= probeInterval
}

// replaceIfDead probes e. While e stays silent, it opens a new connection every connectWait. If one
// of them responds first, replaceIfDead gives it the place of e and returns true.
func (c *conn) replaceIfDead(ctx context.Context, e *endpoint) bool {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	e.unanswered.Store(false)
	e.isProbing.Store(true)
	defer e.isProbing.Store(false)
	reads := e.reads.Load()
	running.Go(func() {
		defer cancel()
		e.probe(ctx)
	})
	isSilent := func() bool { return e.reads.Load() == reads }
	responded := make(chan *endpoint)
	redial, frozen := time.After(e.probeWait()), time.After(probeTimeout)
	for {
		select {
		case <-ctx.Done():
			return false
		case <-frozen:
			if isSilent() {
				c.router.endListeners(e)
			}
		case <-redial:
			e.isProbing.Store(false)
			if !isSilent() { // the probe is queued behind a transfer
				e.progressed.Store(e.received.Load())
				return false
			}
			running.Go(func() { c.redial(ctx, e, responded) })
			redial = time.After(connectWait)
		case fresh := <-responded:
			if !isSilent() || !c.router.replace(e, fresh) {
				fresh.close()
				return false
			}
			c.cfg.Logger.Debug("replaced a connection that does not respond", "endpoint", e.address)
			return true
		}
	}
}

// redial opens another connection to the address of e. If the node responds, redial sends the new
// endpoint to responded, whose receiver then owns it.
func (c *conn) redial(ctx context.Context, e *endpoint, responded chan<- *endpoint) {
	fresh, err := c.router.newEndpoint(e.address, e.index)
	if err != nil {
		return // cannot happen, because e has the same address
	}
	fresh.roundTrip.Store(e.roundTrip.Load())
	resp, err := hawserv1.NewClusterClient(fresh.conn).Status(ctx, &hawserv1.StatusRequest{Alone: true})
	if !fresh.ready() || ctx.Err() != nil || status.Code(err) == codes.Unavailable {
		fresh.close()
		return
	}
	if !c.router.cluster().IsZero() {
		_ = c.checkCluster(fresh, resp.GetHeader()) // saves the next call a round trip; that call reports a wrong cluster
	}
	select {
	case responded <- fresh:
	case <-ctx.Done():
		fresh.close()
	}
}

// drain closes a replaced endpoint when its attempts have ended, or when it fails another probe.
// The remaining attempts are then retried on the new connection.
func (e *endpoint) drain(ctx context.Context) {
	defer e.close()
	for wait := e.probeWait(); e.attempts.Load() > 0 && e.ready(); wait = probeTimeout {
		reads := e.reads.Load()
		probing, cancel := context.WithTimeout(ctx, wait+e.uploadTime())
		isSent := e.probe(probing)
		cancel()
		isDead := isSent && e.reads.Load() == reads
		if isDead || !async.Sleep(ctx, probeInterval) {
			return
		}
	}
}

// probe sends a request that the node answers at once, and waits until it does or ctx ends. It
// reports whether the request was sent; a connection at its limit of streams sends none.
func (e *endpoint) probe(ctx context.Context) (isSent bool) {
	health := grpc_health_v1.NewHealthClient(e.conn)
	for {
		var to peer.Peer
		_, err := health.Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.WaitForReady(true), grpc.Peer(&to))
		if status.Code(err) != codes.Unavailable || !async.Sleep(ctx, minProbeWait) {
			return to.Addr != nil
		}
	}
}

// listen registers end to be called when the node at e stops responding. The returned function
// unregisters end and reports whether it was called.
func (r *router) listen(e *endpoint, end func()) (unlisten func() (silenced bool)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.silentCtx == nil {
		e.silentCtx, e.silence = context.WithCancel(context.Background())
	}
	stop := context.AfterFunc(e.silentCtx, end)
	return func() bool { return !stop() }
}

// endListeners calls the functions that [router.listen] has registered for e.
func (r *router) endListeners(e *endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.silentCtx != nil {
		e.silence()
		e.silentCtx, e.silence = nil, nil
	}
}
