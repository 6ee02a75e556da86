// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"regexp"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

// RetryAfter returns the delay that a service requested with err, at most [retryafter.Max], or 0
// if it requested none. It searches err and the errors that err wraps for response headers, for
// Google's RetryInfo, and for a method RetryAfter() time.Duration.
func RetryAfter(err error) time.Duration {
	for _, cause := range causes(err) {
		if delay := requestedDelay(cause); delay > 0 {
			return min(delay, retryafter.Max)
		}
	}
	return 0
}

// retryDelay matches Google's RetryInfo, both as JSON and as a formatted map.
var retryDelay = regexp.MustCompile(`retryDelay\W{1,12}?(-?[\d.]+)s`)

func requestedDelay(err error) time.Duration {
	switch e := err.(type) { //nolint:errorlint // the caller has already unwrapped the error
	case interface{ RetryAfter() time.Duration }:
		return e.RetryAfter()
	case interface{ GRPCStatus() *status.Status }:
		for _, detail := range e.GRPCStatus().Details() {
			if info, ok := detail.(interface{ GetRetryDelay() *durationpb.Duration }); ok {
				return info.GetRetryDelay().AsDuration()
			}
		}
	}
	if delay, ok := retryafter.Parse(headerOf(err), time.Now()); ok {
		return delay
	}
	if match := retryDelay.FindStringSubmatch(textOf(err)); match != nil {
		delay, _ := retryafter.Number(match[1], time.Second)
		return delay
	}
	return 0
}
