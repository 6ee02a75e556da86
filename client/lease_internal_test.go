// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: a lease that ends because its token was revoked reports that reason, unless a later
// renewal was confirmed.
func TestLease_ReportsAuthFailure(t *testing.T) {
	l := &lease{ctx: t.Context()}
	l.recordAuthError(&hawser.Error{Code: hawser.CodeUnavailable, Msg: "no leader"})
	if why := l.expiryReason(); strings.Contains(why, "no leader") {
		t.Errorf("a node that was away: %s", why)
	}
	revoked := &hawser.Error{Code: hawser.CodeUnauthenticated, Msg: "the token was revoked"}
	l.recordAuthError(revoked)
	if soon, later := pauseAfter(hawser.ErrUnavailable, time.Second), pauseAfter(revoked, time.Second); soon != renewPause || later != time.Second {
		t.Errorf("the next renewal goes after %s if no node answers, after %s if they refuse", soon, later)
	}
	if why := l.expiryReason(); !strings.Contains(why, "the token was revoked") {
		t.Errorf("a refusal: %s", why)
	}
	l.confirm(bootNow())
	if why := l.expiryReason(); strings.Contains(why, "revoked") {
		t.Errorf("after a confirmation: %s", why)
	}
}
