// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Marked is an error that says itself whether it is transient.
type Marked interface {
	error
	Transient() bool
}

// Outage reports whether err says that somebody else is away, slow or overloaded, so that
// the same may succeed later: what is marked so, errors of the network, timeouts, answers
// of gRPC such as UNAVAILABLE, of HTTP such as 503, and those of the store that [Is] knows.
func Outage(err error) bool {
	if marked, ok := errors.AsType[Marked](err); ok {
		return marked.Transient()
	}
	return err != nil && (Is(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || network(err) || grpcOutage(err) || busy(err))
}

// OpenUntil reports whether err is that of a call which an open breaker refused, and when the
// breaker lets one through; zero while one is under way.
func OpenUntil(err error) (until time.Time, isOpen bool) {
	refused, ok := errors.AsType[interface {
		error
		OpenUntil() (time.Time, bool)
	}](err)
	if !ok {
		return time.Time{}, false
	}
	return refused.OpenUntil()
}

// reset are what the kernel says of connections that cannot be made, or broke.
var reset = []error{
	syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ETIMEDOUT,
	syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EHOSTUNREACH, syscall.EHOSTDOWN,
}

// network is for errors of connections. An address that makes no sense is none of them.
func network(err error) bool {
	if slices.ContainsFunc(reset, func(target error) bool { return errors.Is(err, target) }) {
		return true
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok { // a name can be missing while its service is started
		return true
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return true
	}
	_, http := errors.AsType[*url.Error](err)
	return http && Broken(err)
}

// broken is what net/http says of connections that broke, and has no error of its own for.
var broken = []string{
	"http: server closed idle connection", "http2: client connection lost", "http2: server sent GOAWAY",
	"http2: Transport received Server's graceful shutdown GOAWAY", "; REFUSED_STREAM", "; INTERNAL_ERROR",
}

// Broken reports whether an error of net/http says that the connection broke before the
// answer was there. From a file io.ErrUnexpectedEOF says that the file is cut short.
func Broken(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		slices.ContainsFunc(broken, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// grpcOutage is for answers of gRPC. One that is too large will be so again.
func grpcOutage(err error) bool {
	s, ok := status.FromError(err)
	if !ok {
		return false
	}
	switch s.Code() { //nolint:exhaustive // the others say something about the call
	case codes.Unavailable, codes.DeadlineExceeded, codes.Aborted:
		return true
	case codes.ResourceExhausted:
		return !TooLarge(s)
	}
	return false
}

// TooLarge reports whether a status is that of a message above a limit of gRPC's.
func TooLarge(s *status.Status) bool {
	return s.Code() == codes.ResourceExhausted && strings.Contains(s.Message(), "larger than max")
}
