// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package feed defines how the HTTP API reads output streams from its node. The API calls the node
// directly, because a gRPC stream for each reader would cost several goroutines and their buffers.
package feed

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Open authorizes a request and returns its reader, which the caller must close. The context limits
// only the opening.
type Open func(ctx context.Context, r Request) (Reader, error)

// Request selects a stream and the position from which to read it.
type Request struct {
	Agent hawser.AgentID
	// After is the position of the last event that the caller has. FromNow overrides After with the
	// position of the newest event.
	After   hawser.StreamPosition
	FromNow bool
	// Caller holds the caller's address and credentials. Signature, if not empty, replaces the
	// credentials.
	Caller    wire.Behalf
	Signature string
	// Wake is a callback for when the stream may have changed, so that the next Read may return
	// something new. It must not block.
	Wake func()
}

// Reader reads one stream. It is not safe for concurrent use.
type Reader interface {
	// Read returns the next events without waiting. An error is final.
	Read() (Page, error)
	// Check returns an error if the caller may no longer read. Read includes this check.
	Check() error
	// Identity returns the caller's identity, or that of the signature's issuer. It is empty while
	// access control is off.
	Identity() string
	Close()
}

// Page is the result of one [Reader.Read].
type Page struct {
	// Events never contains hawser.StreamEnd.
	Events []hawser.StreamEvent
	// Position is the position after Events.
	Position hawser.StreamPosition
	// More is set if the stream has further events.
	More bool
	// End is the reason why the stream ends after Events, or empty.
	End string
	// Exists is set if the agent or its stream exists.
	Exists bool
	// Delay is the time for which the caller must wait before the next Read, because of a traffic
	// limit.
	Delay time.Duration
}
