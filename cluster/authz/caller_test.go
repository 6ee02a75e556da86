// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
)

// Multiplexed calls use the stream's caller while its token is valid. If the token is revoked,
// expires or is reassigned, that takes effect at the next call.
func TestGuard_CallsInAStream(t *testing.T) {
	token, now := auth.NewToken(), time.Unix(1000, 0)
	hash, _ := auth.HashToken(token)
	g := &Guard{cfg: Config{Now: func() time.Time { return now }, Newest: func(context.Context) error { return errors.New("nobody answers") }}}
	know := func(tokens ...access.Token) { g.current.Store(newPolicy(&access.Record{Tokens: tokens})) }
	know(access.Token{Hash: hash, Identity: "ci"})
	stream := g.identify(metadata.NewIncomingContext(t.Context(), metadata.Pairs("authorization", "Bearer "+token)), false)
	for _, tt := range []struct {
		name   string
		tokens []access.Token
		want   string
	}{
		{"known", []access.Token{{Hash: hash, Identity: "ci"}}, "ci"},
		{"revoked", nil, ""},
		{"known again", []access.Token{{Hash: hash, Identity: "ci"}}, "ci"},
		{"expired", []access.Token{{Hash: hash, Identity: "ci", Expires: now.UnixNano()}}, ""},
		{"of another identity", []access.Token{{Hash: hash, Identity: "desk"}}, "desk"},
	} {
		know(tt.tokens...)
		ctx := g.Identify(stream, "", false)
		c := callerOf(ctx)
		if c == callerOf(stream) || c.Identity != tt.want || Owner(ctx) != tt.want || (c.fault == "") != (tt.want != "") || len(c.authorization) != 1 {
			t.Errorf("%s: the caller is %+v, owner %q", tt.name, c, Owner(ctx))
		}
	}
}
