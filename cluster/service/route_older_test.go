// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
)

// Claim: a call that an older leader does not know is refused at once, and is not retried.
func TestFromLeader_UnknownMethod(t *testing.T) {
	err := fromLeader(status.Error(codes.Unimplemented, "unknown method ObserveMetrics"))
	if retry, mayHaveRun := mayRetry(err); retry || mayHaveRun || !errors.Is(err, hawser.ErrUnimplemented) {
		t.Errorf("%v: retried %t, may have run %t", err, retry, mayHaveRun)
	}
}
