// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// lateStream is a stream of renewals that was abandoned after a timeout. It awaits its response for
// maxLateWait, so that the response still counts. With a response, it stays open until the client has
// another stream, so that the client can return to it.
type lateStream struct {
	endpoint    *endpoint
	stream      grpc.BidiStreamingClient[hawserv1.KeepAliveRequest, hawserv1.KeepAliveResponse]
	cancel      context.CancelFunc
	tokenSerial uint64
	// done is closed when the response has arrived, or the stream has ended.
	done <-chan struct{}
	// expiry ends the stream if no response has arrived.
	expiry *time.Timer
}

func (s *lateStream) awaitsResponse() bool {
	select {
	case <-s.done:
		return false
	default:
		return true
	}
}

// leaveOpen keeps the current stream open after [keepAliveStream.drop]. At most one stream is left
// open, because a node limits these streams.
func (r *keepAliveStream) leaveOpen(done <-chan struct{}) {
	r.closeAnswered()
	if r.left != nil {
		return
	}
	left := &lateStream{
		endpoint:    r.endpoint,
		stream:      r.stream,
		cancel:      r.cancel,
		tokenSerial: r.tokenSerial,
		done:        done,
	}
	left.expiry = time.AfterFunc(maxLateWait, func() {
		if left.awaitsResponse() {
			left.cancel()
		}
	})
	r.left = left
	r.cancel = func() {}
}

// resume returns to the stream that was left open, if its response has arrived, and reports whether
// it did. A process that is too busy for a handshake can thus still renew its leases.
func (r *keepAliveStream) resume() bool {
	left := r.left
	if left == nil || left.awaitsResponse() {
		return false
	}
	if left.stream.Context().Err() != nil {
		return false
	}
	left.expiry.Stop()
	r.left = nil
	r.endpoint, r.stream = left.endpoint, left.stream
	r.cancel, r.tokenSerial = left.cancel, left.tokenSerial
	r.client.router.resumed(r.endpoint)
	return true
}

// closeAnswered closes the stream that was left open, unless it still awaits its response.
func (r *keepAliveStream) closeAnswered() {
	if r.left != nil && !r.left.awaitsResponse() {
		r.closeLeft()
	}
}

func (r *keepAliveStream) closeLeft() {
	if r.left == nil {
		return
	}
	r.left.expiry.Stop()
	r.left.cancel()
	r.left = nil
}
