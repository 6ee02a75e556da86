// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// verdict tells what the error of one attempt means.
type verdict struct {
	err error
	// executed is true when the attempt, or one that a node made for it, may have
	// been, or may still be.
	executed bool
	retry    hawser.Retry
	// answered is true when a node gave the answer, not the transport.
	answered bool
}

// classify says what the error of an attempt means. sent is false when the request never reached
// a connection.
func classify(err error, sent bool) verdict {
	v := verdict{err: wire.FromStatus(err), answered: wire.Detailed(err), executed: wire.Open(err)}
	code, transport := hawser.CodeOf(v.err), status.Code(err)
	switch {
	case v.answered && (code == hawser.CodeOutcomeUnknown || code == hawser.CodeInternal): // a defect may strike after the execution
		v.retry, v.executed = code.Retry(), true
	case v.answered && (code == hawser.CodeDeadline || code == hawser.CodeCanceled): // the attempt's time, not the call's
		v.retry = hawser.RetryBackoff
	case v.answered:
		v.retry = code.Retry()
	case transport == codes.Unimplemented, transport == codes.Unauthenticated, transport == codes.PermissionDenied, transport == codes.InvalidArgument:
		v.retry = hawser.RetryNever // refused before any handler ran
	case transport == codes.ResourceExhausted: // mostly a message limit, which the next attempt meets too
		v.retry, v.executed = hawser.RetryNever, sent
	default:
		v.retry, v.executed = hawser.RetrySameID, sent
	}
	return v
}

// isLasting reports whether the error of an attempt is there until somebody changes a
// certificate or a setting, so that to repeat the call only takes time. gRPC keeps no more of
// such an error than its text. A node that closes each new connection may want TLS, but so does
// a proxy whose node is still starting: that is worth waiting for.
func isLasting(err error) bool {
	text := err.Error()
	if !strings.Contains(text, "connection error: ") {
		return false
	}
	return strings.Contains(text, "x509: ") || strings.Contains(text, "first record does not look like a TLS handshake")
}

// lastingError is the error of a first contact in which every endpoint has met one that lasts.
type lastingError struct{ error }

// Unwrap returns that of one endpoint.
func (l *lastingError) Unwrap() error { return l.error }

// notStarted returns the error of a call that ended before anything was sent
// that could be executed.
func notStarted(op, key string, cause error) error {
	code := hawser.CodeCanceled
	if errors.Is(cause, context.DeadlineExceeded) {
		code = hawser.CodeDeadline
	}
	return &hawser.Error{Code: code, Op: op, Key: key, Msg: "nothing was executed", Err: cause}
}

// joinCause returns an error that is both. Either may be nil.
func joinCause(end, last error) error {
	switch {
	case end == nil:
		return last
	case last == nil || errors.Is(last, end):
		return end
	default:
		return fmt.Errorf("%w; last attempt: %w", end, last)
	}
}
