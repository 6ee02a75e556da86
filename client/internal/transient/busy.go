// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"net/http"
	"regexp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
)

// Refused reports whether err is a permanent rejection: an HTTP status such as 400 or 401, a gRPC
// code such as INVALID_ARGUMENT, or a permanent error of the store.
func Refused(err error) bool {
	if OfStore(err) {
		return !Outage(err) && !Partner(err)
	}
	if s, ok := status.FromError(err); ok && !slices.Contains([]codes.Code{codes.Unknown, codes.Internal, codes.DataLoss}, s.Code()) {
		return !grpcOutage(err)
	}
	return Rejected(err)
}

// Rejected reports whether err is a permanent HTTP rejection, such as status 401.
func Rejected(err error) bool {
	code := httpStatus(err)
	return code != 0 && !OfStore(err) && !BusyStatus(code) && !shouldRetry(err) && !network(err)
}

// NotExecuted reports whether err is an HTTP response to a request that the server did not execute.
func NotExecuted(err error) bool {
	return NotExecutedStatus(httpStatus(err)) && !OfStore(err) && !network(err)
}

// shouldRetry reports whether the response in err has the header with which OpenAI and Anthropic
// ask for a retry. It ignores a header value of false, because that value does not mean that an
// outage is permanent.
func shouldRetry(err error) bool {
	return slices.ContainsFunc(causes(err), func(cause error) bool { return headerOf(cause).Get("X-Should-Retry") == "true" })
}

// IsOutageText reports whether an error message indicates that a service is unavailable or overloaded.
func IsOutageText(text string) bool {
	if code := statusIn(text); code != 0 {
		return BusyStatus(code)
	}
	return unavailable.MatchString(text)
}

// busy reports whether err, from an SDK or a program, indicates an overloaded service. It ignores
// the store's errors, which have codes and whose messages quote arbitrary names and reasons.
func busy(err error) bool {
	if OfStore(err) {
		return false
	}
	if code := httpStatus(err); code != 0 {
		return BusyStatus(code) || shouldRetry(err)
	}
	return !Refused(err) && unavailable.MatchString(err.Error())
}

// OfStore reports whether err is an error of Hawser itself.
func OfStore(err error) bool { return hawser.CodeOf(err) != hawser.CodeInternal }

// NotExecutedStatus reports whether an HTTP status means that the server did not execute the request.
func NotExecutedStatus(code int) bool {
	return code == http.StatusRequestTimeout || code == http.StatusTooEarly || code == http.StatusTooManyRequests
}

// BusyStatus reports whether a request that got this HTTP status may succeed later.
func BusyStatus(code int) bool {
	return NotExecutedStatus(code) ||
		code >= http.StatusInternalServerError && code != http.StatusNotImplemented && code != http.StatusHTTPVersionNotSupported
}

// unavailable matches the messages of network and overload errors that have lost their type.
var unavailable = regexp.MustCompile(`(?i)connection (refused|reset)|no such host|name resolution|i/o timeout|timed out|deadline.?exceeded|` +
	`network is unreachable|no route to host|econnrefused|econnreset|etimedout|code = (Unavailable|ResourceExhausted)|` +
	`machine actively refused it|forcibly closed by the remote host|established connection was aborted|` + // the texts of Windows
	`service.?unavailable|too.?many.?requests|bad gateway|gateway time-?out|overloaded_error|(is|are|currently|server|model|service) overloaded|` +
	`rate.?limit(ed|.?exceeded|.?reached|.?error)|ThrottlingException`)
