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

// errorClass is the classification of one attempt's error.
type errorClass struct {
	err error
	// executed is set if the attempt, or a node's forwarded copy of it, may have been executed or
	// may still be.
	executed bool
	retry    hawser.Retry
	// answered is set if the error came from a node rather than from the transport.
	answered bool
}

// classify classifies the error of an attempt. sent is false if the request never reached a
// connection.
func classify(err error, sent bool) errorClass {
	v := errorClass{err: wire.FromStatus(err), answered: wire.Detailed(err), executed: wire.Open(err)}
	code, transport := hawser.CodeOf(v.err), status.Code(err)
	switch {
	case v.answered && (code == hawser.CodeOutcomeUnknown || code == hawser.CodeInternal): // a bug may strike after the execution
		v.retry, v.executed = code.Retry(), true
	case v.answered && (code == hawser.CodeDeadline || code == hawser.CodeCanceled): // the attempt timed out, not the call
		v.retry = hawser.RetryBackoff
	case v.answered:
		v.retry = code.Retry()
	case transport == codes.Unimplemented, transport == codes.Unauthenticated, transport == codes.PermissionDenied, transport == codes.InvalidArgument:
		v.retry = hawser.RetryNever // rejected before any handler ran
	case transport == codes.ResourceExhausted: // usually a message size limit, which a retry would hit too
		v.retry, v.executed = hawser.RetryNever, sent
	default:
		v.retry, v.executed = hawser.RetrySameID, sent
	}
	return v
}

// isPermanent reports whether err persists until a certificate or a setting changes, so that retries
// are useless. It matches text because gRPC preserves nothing else of such errors. A node that
// closes each new connection may require TLS, but a proxy does the same while its node is starting,
// so that error is retried.
func isPermanent(err error) bool {
	text := err.Error()
	if !strings.Contains(text, "connection error: ") {
		return false
	}
	return strings.Contains(text, "x509: ") || strings.Contains(text, "first record does not look like a TLS handshake")
}

// permanentError is the error of a first contact in which every endpoint failed with a permanent
// connection error.
type permanentError struct{ error }

// Unwrap returns the error of one endpoint.
func (l *permanentError) Unwrap() error { return l.error }

// notStarted returns the error for a call that ended before it sent anything executable.
func notStarted(op, key string, cause error) error {
	code := hawser.CodeCanceled
	if errors.Is(cause, context.DeadlineExceeded) {
		code = hawser.CodeDeadline
	}
	return &hawser.Error{Code: code, Op: op, Key: key, Msg: "nothing was executed", Err: cause}
}

// joinCause returns an error that matches both end and last. Either may be nil.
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
