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
	// renewals is how often a lease is renewed in a TTL.
	renewals = 6
	// maxFollowed bounds the hints in one message, which may have 512 KiB.
	maxFollowed = 256
	// renewTimeout bounds a renewal at one endpoint, at first ([renewStream.patience]);
	// renewPause is the pause before the next one.
	renewTimeout = 500 * time.Millisecond
	renewPause   = 50 * time.Millisecond
	// maxRenewed is the most leases of one message.
	maxRenewed = 4096
)

// renewer renews all leases of a client on one stream, one message at a time.
// Its goroutine runs while there are some.
type renewer struct {
	client *Client
	wake   chan struct{}

	mu      sync.Mutex
	leases  map[hawser.LeaseID]*lease
	every   time.Duration // the pause after which the goroutine looks again
	running bool
	closed  bool
}

func newRenewer(c *Client) *renewer {
	return &renewer{client: c, wake: make(chan struct{}, 1), leases: make(map[hawser.LeaseID]*lease)}
}

// add has a lease renewed that is confirmed for so long.
func (r *renewer) add(l *lease, confirmed time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errClosed
	}
	r.leases[l.id] = l
	if !r.running {
		r.running = true
		r.client.goSome(r.run)
	}
	if confirmed > 2*r.every && r.every > 0 {
		return nil // the next round comes in time, and renews all
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return nil
}

func (r *renewer) remove(l *lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.leases, l.id)
}

// loseAll loses all leases, and does not tell the cluster.
func (r *renewer) loseAll(why string) {
	for _, l := range r.clear(false) {
		l.lose(why)
	}
}

// close loses all leases, and tells the cluster of it in the background.
func (r *renewer) close() {
	for _, l := range r.clear(true) {
		if idle := l.lose("the client was closed"); idle { // else what runs under it may go on for a moment
			r.client.background(l.end)
		}
	}
}

// clear empties the renewer, for good if closed, and returns the leases that it had.
func (r *renewer) clear(closed bool) map[hawser.LeaseID]*lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = r.closed || closed
	leases := r.leases
	r.leases = map[hawser.LeaseID]*lease{}
	return leases
}

// next returns the leases to renew and when the ones after them are due; ok is
// false when there are none and the goroutine ends.
func (r *renewer) next() (leases []*lease, every time.Duration, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.leases) == 0 || r.closed {
		r.running = false
		return nil, 0, false
	}
	every = hawser.MaxTTL
	for _, l := range r.leases {
		leases = append(leases, l)
		if every = min(every, l.ttl/renewals); l.reports() {
			every = min(every, reportEvery)
		}
	}
	r.every = every
	return leases, every, true
}

func (r *renewer) run() {
	s := &renewStream{client: r.client, tour: tour{leader: true}}
	defer s.closeSpare()
	defer s.end()
	for {
		leases, every, ok := r.next()
		if !ok {
			return
		}
		pause := every
		for len(leases) > 0 {
			n := min(maxRenewed, len(leases))
			again, err := s.renew(r.client.ctx, leases[:n])
			if err != nil {
				r.client.cfg.Logger.Debug("leases were not renewed", "error", err)
				for _, l := range leases {
					l.refuse(err)
				}
				pause = pauseAfter(err, every)
				break
			}
			leases = append(leases[n:], again...)
		}
		select {
		case <-time.After(pause):
		case <-r.wake:
		case <-r.client.ctx.Done():
			return
		}
	}
}

// pauseAfter is the pause after a renewal that failed. A node that does not answer may cost a lease,
// so the next one is asked soon. Who may not renew may not do so a moment later either.
func pauseAfter(err error, every time.Duration) time.Duration {
	if isRefusal(err) {
		return every
	}
	return min(every, renewPause)
}

// renewStream is the stream on which leases are renewed.
type renewStream struct {
	client   *Client
	tour     tour
	endpoint *endpoint
	stream   grpc.BidiStreamingClient[hawserv1.KeepAliveRequest, hawserv1.KeepAliveResponse]
	cancel   context.CancelFunc
	sequence uint64
	// late counts renewals that were given up because no answer came in time, since the last
	// quick answer.
	late int
	// spare is a second connection to a node, or nil; see [renewStream.way].
	spare *endpoint
}

// patience is how long one renewal may take. A frozen node must not cost a lease, and a
// cluster that is slow must not cost all: after two late answers it grows, up to a third of
// the shortest TTL.
func (r *renewStream) patience(leases []*lease) time.Duration {
	most := hawser.MaxTTL
	for _, l := range leases {
		most = min(most, l.ttl/3)
	}
	return max(renewTimeout, min(renewTimeout<<min(r.late/2, 10), most))
}

// renew renews leases, on the stream that is there or a new one. It returns those of
// which one message did not carry all reports.
func (r *renewStream) renew(ctx context.Context, leases []*lease) (again []*lease, err error) {
	patience := r.patience(leases)
	if r.stream == nil {
		if err := r.open(ctx, patience); err != nil {
			return nil, err
		}
	}
	if r.endpoint.conn.GetState() == connectivity.Shutdown { // the client has left the node, so the spare must too
		r.cancel()
	}
	guard := time.AfterFunc(patience, r.cancel)
	defer guard.Stop()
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
		// A hint only: it must not make the message too long.
		for id, version := range l.follows {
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
	_ = r.stream.Send(req) // Recv tells why it failed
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
	r.take(resp, asked, sent)
	return again, nil
}

// take confirms the leases that have not expired, less what the answer says was
// ended.
func (r *renewStream) take(resp *hawserv1.KeepAliveResponse, asked []*lease, sent time.Duration) {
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

func (r *renewStream) open(ctx context.Context, patience time.Duration) error {
	e, _, err := r.client.router.pick(&r.tour)
	if err != nil {
		return err
	}
	ctx, r.cancel = context.WithCancel(ctx)
	guard := time.AfterFunc(patience, r.cancel)
	defer guard.Stop()
	var stream grpc.BidiStreamingClient[hawserv1.KeepAliveRequest, hawserv1.KeepAliveResponse]
	way := r.way(e)
	if err = r.client.meet(ctx, way); err == nil {
		stream, err = hawserv1.NewCoordinationClient(way.conn).KeepAlive(wire.ForCluster(ctx, r.client.router.cluster()))
	}
	if err != nil {
		if !guard.Stop() {
			r.late++
		} else if way != e {
			r.late = 0 // the node may have no room for a second connection
		}
		r.cancel()
		r.client.router.failed(e)
		return wire.FromStatus(err)
	}
	r.endpoint, r.stream = e, stream
	return nil
}

// way returns the connection on which to renew at e. On a slow line a renewal waits behind up to
// megabytes of a state. So after a late answer during a transfer, renewals get their own connection.
func (r *renewStream) way(e *endpoint) *endpoint {
	isClogged := r.late > 0 && r.client.router.transfers.Load() > 0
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

func (r *renewStream) closeSpare() {
	if r.spare != nil {
		r.spare.close()
		r.spare = nil
	}
}

// drop gives the stream up; the next one goes where the leader is said to be, or
// elsewhere.
func (r *renewStream) drop(err error) {
	if wire.Detailed(err) {
		r.client.router.answered(r.endpoint, &r.tour, wire.HintOf(err), false)
	} else {
		r.client.router.failed(r.endpoint)
	}
	r.cancel()
	r.stream, r.endpoint = nil, nil
}

// end ends the stream, with which nothing is wrong.
func (r *renewStream) end() {
	if r.stream == nil {
		return
	}
	r.cancel()
	r.client.router.answered(r.endpoint, &r.tour, wire.Leader{}, false)
}
