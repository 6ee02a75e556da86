// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Marked is an error that reports whether it is transient.
type Marked interface {
	error
	Transient() bool
}

// Outage reports whether err indicates that a dependency is down, slow or overloaded, so that a
// retry may succeed. That covers errors [Marked] as transient, network errors, timeouts, gRPC codes
// such as UNAVAILABLE, HTTP statuses such as 503, and the store's errors that [Is] accepts.
func Outage(err error) bool {
	if marked, ok := errors.AsType[Marked](err); ok {
		return marked.Transient()
	}
	return err != nil && (Is(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || network(err) || grpcOutage(err) || busy(err))
}

// OpenUntil reports whether an open breaker rejected the call that returned err, and when the
// breaker will allow a call. The time is zero while a trial call is in flight.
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

// reset lists the system errors of connections that failed or broke.
var reset = []error{
	syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ETIMEDOUT,
	syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EHOSTUNREACH, syscall.EHOSTDOWN,

	// On Windows, Go invents the numbers above, and sockets return those below. No other system uses them.
	syscall.Errno(10050), // WSAENETDOWN
	syscall.Errno(10051), // WSAENETUNREACH
	syscall.Errno(10052), // WSAENETRESET
	syscall.Errno(10053), // WSAECONNABORTED
	syscall.Errno(10054), // WSAECONNRESET
	syscall.Errno(10058), // WSAESHUTDOWN
	syscall.Errno(10060), // WSAETIMEDOUT
	syscall.Errno(10061), // WSAECONNREFUSED
	syscall.Errno(10064), // WSAEHOSTDOWN
	syscall.Errno(10065), // WSAEHOSTUNREACH
	syscall.Errno(1225),  // ERROR_CONNECTION_REFUSED
	syscall.Errno(1231),  // ERROR_NETWORK_UNREACHABLE
	syscall.Errno(1232),  // ERROR_HOST_UNREACHABLE
	syscall.Errno(1236),  // ERROR_CONNECTION_ABORTED
}

// network reports whether err is a connection error. A malformed address is not one.
func network(err error) bool {
	if slices.ContainsFunc(reset, func(target error) bool { return errors.Is(err, target) }) {
		return true
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok { // a name may not resolve while its service is starting
		return true
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return true
	}
	if errors.Is(err, io.EOF) { // EOF indicates an outage only as the error of an HTTP request; elsewhere it is the normal end of an input
		if _, ok := errors.AsType[*url.Error](err); ok {
			return true
		}
	}
	_, isFile := errors.AsType[*fs.PathError](err)
	return !isFile && !OfStore(err) && interrupted(err)
}

// broken matches the messages of broken-connection errors that have no exported type. The pattern's
// last line is for Google's SDK, which reports a broken stream as a JSON parse error.
var broken = regexp.MustCompile(`http: server closed idle connection|stream error: stream ID \d+; |` +
	`http2: (client connection lost|server sent GOAWAY|Transport received Server's graceful shutdown GOAWAY)|` +
	`iterateResponseStream: error unmarshalling data .*unexpected end of JSON input`)

// interrupted reports whether err may come from a response body that ended prematurely. In that
// case net/http and the model SDKs return a bare io.ErrUnexpectedEOF. A decoder's error for
// truncated input looks the same, and therefore also counts.
func interrupted(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || broken.MatchString(err.Error())
}

// Broken reports whether an error of net/http means that the connection broke before the
// response was complete.
func Broken(err error) bool { return errors.Is(err, io.EOF) || interrupted(err) }

// grpcOutage reports whether err is a gRPC error that a retry may resolve. It returns false for an
// oversized message, which would be rejected again.
func grpcOutage(err error) bool {
	s, ok := status.FromError(err)
	if !ok {
		return false
	}
	switch s.Code() { //nolint:exhaustive // the other codes mean that the call itself is at fault
	case codes.Unavailable, codes.DeadlineExceeded, codes.Aborted:
		return true
	case codes.ResourceExhausted:
		return !TooLarge(s)
	}
	return false
}

// TooLarge reports whether a status means that a message exceeded a gRPC size limit.
func TooLarge(s *status.Status) bool {
	return s.Code() == codes.ResourceExhausted && strings.Contains(s.Message(), "larger than max")
}
