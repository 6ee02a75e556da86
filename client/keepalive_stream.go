// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
	// left is the last stream that was abandoned and left open, or nil.
	left *lateStream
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

// renewAll renews each lease once. Until the next round is due, it then sends the health reports that did
// not fit.
func (r *keepAliveStream) renewAll(ctx context.Context, leases []*lease, due time.Time) error {
	for {
		var unreported []*lease
		for part := range slices.Chunk(leases, maxRenewed) {
			again, err := r.renew(ctx, part)
			if err != nil {
				return err
			}
			unreported = append(unreported, again...)
		}
		if len(unreported) == 0 || time.Now().After(due) {
			return nil
		}
		leases = unreported
	}
}

// renew renews leases, and opens a stream if necessary. It returns the leases whose health reports
// did not all fit into the renewal message.
func (r *keepAliveStream) renew(ctx context.Context, leases []*lease) (again []*lease, err error) {
	timeout := r.timeout(leases)
	if r.stream == nil {
		if err := r.open(ctx, timeout); err != nil && !r.resume() {
			return nil, err
		}
	}
	r.closeAnswered()
	if r.endpoint.conn.GetState() == connectivity.Shutdown { // the main connection was closed, so stop using the spare connection too
		r.cancel()
	}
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
	err = r.exchange(ctx, req, asked, timeout)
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
	return again, nil
}

var errLateRenewal = status.Error(codes.DeadlineExceeded, "the node has not answered the renewal in time")

// exchange sends a renewal, and applies its response. It fails after timeout, so that another node is tried.
// A later response still counts, because the node may only be busy. That is safe, because a lease's deadline
// is counted from the time at which its renewal was sent.
func (r *keepAliveStream) exchange(ctx context.Context, req *hawserv1.KeepAliveRequest, asked []*lease, timeout time.Duration) error {
	stream, sent := r.stream, bootNow()
	var resp *hawserv1.KeepAliveResponse
	var err error
	done := make(chan struct{})
	r.client.spawn(func() {
		defer close(done)
		_ = stream.Send(req) // a failed send also makes Recv fail, which reports the cause
		if resp, err = stream.Recv(); err == nil {
			applyRenewal(resp, asked, sent)
		}
	})
	select {
	case <-done:
	case <-ctx.Done():
		return errClosed
	case <-time.After(timeout):
		r.late++
		r.leaveOpen(done)
		return errLateRenewal
	}
	if err != nil {
		return err
	}
	if bootNow()-sent < renewTimeout/2 {
		r.late = 0
	}
	r.client.router.succeededStream(resp.GetHeader())
	return nil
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

// applyRenewal processes a renewal response. It ends the leases that have expired and the claims and
// locks that were revoked, and records the other leases as renewed.
func applyRenewal(resp *hawserv1.KeepAliveResponse, asked []*lease, sent time.Duration) {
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
