// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

const (
	// maxAttempts limits the attempts of a call, and the attempts of a download without progress.
	maxAttempts = 6
	// firstBackoff is the max delay before the second attempt. It doubles with each attempt.
	firstBackoff = 200 * time.Millisecond
)

// retryer is the SDK's standard retryer, extended for storages other than AWS: it also retries
// status 429, and it honours Retry-After.
type retryer struct{ *retry.Standard }

func newRetryer() retryer {
	return retryer{retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = maxAttempts
		o.RateLimiter = ratelimit.None // after a long outage, the SDK's budget would allow no retries
		o.Backoff = retry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) {
			limit := firstBackoff << min(max(attempt-1, 0), maxAttempts)
			return limit/2 + rand.N(limit/2), nil
		})
		o.Retryables = append(o.Retryables, retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}})
	})}
}

// RetryDelay implements aws.Retryer. It gives up if the requested delay would use up callTimeout.
func (r retryer) RetryDelay(attempt int, cause error) (time.Duration, error) {
	var requested time.Duration
	if e, ok := errors.AsType[*smithyhttp.ResponseError](cause); ok && e.Response != nil && e.Response.Response != nil {
		requested, _ = retryafter.Parse(e.Response.Header, time.Now())
	}
	if requested >= callTimeout {
		return 0, fmt.Errorf("the storage service asked to retry after %v: %w", requested.Round(time.Second), cause)
	}
	delay, err := r.Standard.RetryDelay(attempt, cause)
	return max(delay, requested), err
}
