// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hosts

import (
	"context"
	"errors"
	"net"
	"testing"
)

// Claim: "no such host" does not count while the name server fails.
func TestConfirmNotFound_DuringAnOutage(t *testing.T) {
	down := &net.Resolver{Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the name server is down")
	}}
	err := ConfirmNotFound(t.Context(), down, "hawser.test", &net.DNSError{Err: "no such host", IsNotFound: true})
	if err == nil || IsNotFound(err) {
		t.Errorf("got %v, want a temporary error", err)
	}
}
