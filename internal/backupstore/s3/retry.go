// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

// retryer is the SDK's standard retryer, extended for storages other than AWS: it also retries
// status 429, and it honours Retry-After.
type retryer struct{ *retry.Standard }

func newRetryer() retryer {
	return retryer{retry.NewStandard(func(o *retry.StandardOptions) {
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
