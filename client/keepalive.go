// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// renewalsPerTTL is the number of renewals per TTL.
	renewalsPerTTL = 6
	// maxFollowed limits the number of agents for which one lease renewal message reports the
	// version that this client has cached. The limit is needed because a message must not exceed
	// 512 KiB.
	maxFollowed = 256
	// renewTimeout is the initial timeout of a renewal; see [keepAliveStream.timeout]. renewPause is
	// the pause after a failed renewal.
	renewTimeout = 500 * time.Millisecond
	renewPause   = 50 * time.Millisecond
	// maxRenewed is the maximum number of leases in one message.
	maxRenewed = 4096
)

// keepAlive renews all leases of a client on one stream, one message at a time. Its goroutine runs
// while the client has leases.
type keepAlive struct {
	client *Client
	wake   chan struct{}

	mu       sync.Mutex
	leases   map[hawser.LeaseID]*lease
	interval time.Duration // the current interval between renewals
	running  bool
	closed   bool
}

func newKeepAlive(c *Client) *keepAlive {
	return &keepAlive{client: c, wake: make(chan struct{}, 1), leases: make(map[hawser.LeaseID]*lease)}
}

// add starts renewing the lease l. The parameter confirmed is how long l remains valid without a
// renewal.
func (r *keepAlive) add(l *lease, confirmed time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errClosed
	}
	r.leases[l.id] = l
	if !r.running {
		r.running = true
		r.client.spawn(r.run)
	}
	if confirmed > 2*r.interval && r.interval > 0 {
		return nil // the next regular renewal comes early enough for this lease
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return nil
}

func (r *keepAlive) remove(l *lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.leases, l.id)
}

// loseAll ends all leases locally, without notifying the cluster.
func (r *keepAlive) loseAll(why string) {
	for _, l := range r.clear(false) {
		l.lose(why)
	}
}

// close ends all leases, and notifies the cluster in the background.
func (r *keepAlive) close() {
	for _, l := range r.clear(true) {
		if idle := l.lose("the client was closed"); idle { // if a function is still running, the lease is ended when that function returns
			r.client.background(l.end)
		}
	}
}

// clear removes and returns all leases. If closed is set, no lease can be added afterward.
func (r *keepAlive) clear(closed bool) map[hawser.LeaseID]*lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = r.closed || closed
	leases := r.leases
	r.leases = map[hawser.LeaseID]*lease{}
	return leases
}

// next returns the leases to renew and the interval until the next round. If ok is false, there are
// no leases and the goroutine must exit.
func (r *keepAlive) next() (leases []*lease, interval time.Duration, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.leases) == 0 || r.closed {
		r.running = false
		return nil, 0, false
	}
	interval = hawser.MaxTTL
	for _, l := range r.leases {
		leases = append(leases, l)
		if interval = min(interval, l.ttl/renewalsPerTTL); l.hasReporters() {
			interval = min(interval, reportInterval)
		}
	}
	r.interval = interval
	return leases, interval, true
}

func (r *keepAlive) run() {
	s := &keepAliveStream{client: r.client, tour: attemptOrder{leader: true}}
	defer s.closeSpare()
	defer s.end()
	for {
		leases, interval, ok := r.next()
		if !ok {
			return
		}
		due := time.Now().Add(interval) // counted from the request, so that distance does not use up the TTL
		for len(leases) > 0 {
			n := min(maxRenewed, len(leases))
			again, err := s.renew(r.client.ctx, leases[:n])
			if err != nil {
				r.client.cfg.Logger.Debug("failed to renew leases", "error", err)
				for _, l := range leases {
					l.recordAuthError(err)
				}
				due = time.Now()
				if !r.client.token.isOutdated(s.tokenSerial, err) {
					due = due.Add(pauseAfter(err, interval))
				}
				break
			}
			leases = append(leases[n:], again...)
		}
		select {
		case <-time.After(max(time.Until(due), renewPause)):
		case <-r.wake:
		case <-r.client.ctx.Done():
			return
		}
	}
}

// pauseAfter returns the pause after a failed renewal. The pause is usually short, because waiting
// for an unresponsive node can make a lease expire. After an authorization error, a quick retry
// would be useless.
func pauseAfter(err error, interval time.Duration) time.Duration {
	if isAuthError(err) {
		return interval
	}
	return min(interval, renewPause)
}

// keepAliveStream is the stream on which leases are renewed.
type keepAliveStream struct {
	client   *Client
	tour     attemptOrder
	endpoint *endpoint
	stream   grpc.BidiStreamingClient[hawserv1.KeepAliveRequest, hawserv1.KeepAliveResponse]
	cancel   context.CancelFunc
	sequence uint64
	// tokenSerial identifies the token of the latest stream; see [bearer.serial].
	tokenSerial uint64
	// late counts the renewals that timed out since the last fast response.
	late int
	// reconnected is set if the last exchange ended because its connection was replaced.
	reconnected bool
	// spare is a second connection to the node, used for renewals during large transfers, or nil.
	// See [keepAliveStream.connFor].
	spare *endpoint
}

// timeout returns the timeout of one renewal. The timeout starts short, so that leases do not
// expire while the client waits for a frozen node. It doubles after every two timeouts, up to a
// third of the shortest TTL, so that renewals still succeed in a slow cluster.
func (r *keepAliveStream) timeout(leases []*lease) time.Duration {
	limit := hawser.MaxTTL
	for _, l := range leases {
		limit = min(limit, l.ttl/3)
	}
	return max(renewTimeout, min(renewTimeout<<min(r.late/2, 10), limit))
}

// renew renews leases, and opens a stream if necessary. It returns the leases whose health reports
// did not all fit into the renewal message.
func (r *keepAliveStream) renew(ctx context.Context, leases []*lease) (again []*lease, err error) {
	timeout := r.timeout(leases)
	if r.stream == nil {
		if err := r.open(ctx, timeout); err != nil {
			return nil, err
		}
	}
	if r.endpoint.conn.GetState() == connectivity.Shutdown { // the main connection was closed, so stop using the spare connection too
		r.cancel()
	}
	guard := time.AfterFunc(timeout, r.cancel)
	defer guard.Stop()
	defer r.monitor(r.endpoint)()
	r.sequence++
	req := &hawserv1.KeepAliveRequest{Sequence: r.sequence}
	for _, l := range leases {
		req.Generation = max(req.GetGeneration(), l.generation)
	}
	asked := leases[:0:0]
	size := 0
	for _, l := range leases {
		if l.generation != req.GetGeneration() {
			l.lose("the cluster was restored")
			continue
		}
		asked = append(asked, l)
		req.Leases = append(req.Leases, l.id[:]...)
		// The renewal reports which version of each awaited agent this process has cached. These
		// numbers are only hints, so omit any that would make the message too large.
		for id, version := range l.cachedVersions {
			if len(req.GetFollowed()) == maxFollowed {
				break
			}
			req.Followed = append(req.Followed, &hawserv1.Followed{Lease: l.id[:], Agent: wire.AgentToProto(id), Version: version})
		}
		if !l.addReports(req, &size) {
			again = append(again, l)
		}
	}
	sent := bootNow()
	_ = r.stream.Send(req) // a failed send also makes Recv fail, which reports the cause
	resp, err := r.stream.Recv()
	if !guard.Stop() {
		r.late++
	} else if err == nil && bootNow()-sent < renewTimeout/2 {
		r.late = 0
	}
	if err != nil {
		r.drop(err)
		err = wire.FromStatus(err)
		if hawser.CodeOf(err) == hawser.CodeWrongGeneration {
			for _, l := range asked {
				l.lose("the cluster was restored: " + err.Error())
			}
		}
		return nil, err
	}
	r.client.router.succeededStream(resp.GetHeader())
	r.apply(resp, asked, sent)
	return again, nil
}

// monitor guards one exchange with the node at e against a dead connection, until stop is called.
// It probes the client's connections if the response is late, and ends the stream if e is replaced.
func (r *keepAliveStream) monitor(e *endpoint) (stop func()) {
	probe := time.AfterFunc(e.probeWait(), r.client.probeAll)
	unregister := context.AfterFunc(e.replaced, r.cancel)
	return func() {
		probe.Stop()
		r.reconnected = !unregister()
	}
}

// apply processes a renewal response. It ends the leases that have expired and the claims and locks
// that were revoked, and records the other leases as renewed.
func (r *keepAliveStream) apply(resp *hawserv1.KeepAliveResponse, asked []*lease, sent time.Duration) {
	expired := make(map[hawser.LeaseID]bool)
	const size = len(hawser.LeaseID{})
	for packed := resp.GetExpired(); len(packed) >= size; packed = packed[size:] {
		expired[hawser.LeaseID(packed)] = true
	}
	ended := make(map[hawser.LeaseID][]*hawserv1.EndedHold)
	for _, e := range resp.GetEnded() {
		if id, err := wire.LeaseFromProto(e.GetLease()); err == nil {
			ended[id] = append(ended[id], e)
		}
	}
	for _, l := range asked {
		if expired[l.id] {
			l.lose("the lease has expired")
			continue
		}
		for _, e := range ended[l.id] {
			l.ended(wire.ResourceFromNode(e.GetResource()), e.GetToken(), e.GetReason())
		}
		l.confirm(sent)
	}
}

func (r *keepAliveStream) open(ctx context.Context, timeout time.Duration) error {
	e, _, err := r.client.router.pick(&r.tour)
	if err != nil {
		return err
	}
	r.tokenSerial = r.client.token.serial()
	ctx, r.cancel = context.WithCancel(ctx)
	guard := time.AfterFunc(timeout, r.cancel)
	defer guard.Stop()
	defer r.monitor(e)()
	r.client.expectResponse(e)
	var stream grpc.BidiStreamingClient[hawserv1.KeepAliveRequest, hawserv1.KeepAliveResponse]
	way := r.connFor(e)
	if err = r.client.verifyEndpoint(ctx, way); err == nil {
		stream, err = hawserv1.NewCoordinationClient(way.conn).KeepAlive(wire.ForCluster(ctx, r.client.router.cluster()))
	}
	if err != nil {
		if !guard.Stop() {
			r.late++
		} else if way != e {
			r.late = 0 // the second connection for renewals has failed; do not dial another, because the node may be at its connection limit
		}
		r.cancel()
		r.client.router.failed(e)
		return wire.FromStatus(err)
	}
	r.endpoint, r.stream = e, stream
	return nil
}

// connFor returns the connection on which to send lease renewals to the node at e. On a slow
// connection, a renewal can queue behind megabytes of a state. If a renewal has timed out while a
// state is being transferred, renewals therefore get their own connection.
func (r *keepAliveStream) connFor(e *endpoint) *endpoint {
	isClogged := r.late > 0 && !r.reconnected && r.client.router.transfers.Load() > 0
	if !isClogged || r.spare != nil && (r.spare.address != e.address || r.spare.index != e.index) {
		r.closeSpare()
	}
	if isClogged && r.spare == nil {
		if spare, err := r.client.router.newEndpoint(e.address, e.index); err == nil {
			r.spare = spare
		}
	}
	return cmp.Or(r.spare, e)
}

func (r *keepAliveStream) closeSpare() {
	if r.spare != nil {
		r.spare.close()
		r.spare = nil
	}
}

// drop abandons the stream after err. The next stream goes to the leader that err names, or to
// another node.
func (r *keepAliveStream) drop(err error) {
	if wire.Detailed(err) {
		r.client.router.rejected(r.endpoint, &r.tour, wire.HintOf(err), false)
	} else {
		r.client.router.failed(r.endpoint)
	}
	r.cancel()
	r.stream, r.endpoint = nil, nil
}

// end closes a healthy stream.
func (r *keepAliveStream) end() {
	if r.stream == nil {
		return
	}
	r.cancel()
	r.client.router.abandoned(r.endpoint)
}
