// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
)

func accessOf(t *testing.T, m *fsm.Machine) *access.Record {
	t.Helper()
	view, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = view.Close() }()
	r, err := view.Access()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Claim: access control cannot be enabled without an administrator, and the last administrator
// cannot be removed while it is enabled. Token commands are idempotent. Tokens can be rotated, and
// expire by the machine's clock.
func TestAccess_KeepsAnAdministrator(t *testing.T) {
	g := newGenerator(t, rand.New(rand.NewPCG(1, 2)))
	i := newImporter(t, g.stamp(0))
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{9}, Generation: 78})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	token := func(n byte, identity string, expires int64, admin bool) *access.AddToken {
		return &access.AddToken{ID: access.TokenID{n}, Hash: auth.Hash{n}, Identity: identity, Expires: expires, Admin: admin}
	}
	now := i.m.Info().Time.UnixNano()
	admin := &access.SetRule{Identity: "root", Role: auth.Admin}
	remove := &access.SetRule{Identity: "root"}
	for n, step := range []struct {
		command fsm.Command
		want    error
	}{
		{&access.Enforce{On: true}, hawser.ErrRefused},
		{token(1, "root", 0, true), nil},
		{token(1, "root", 0, true), nil},
		{&access.AddToken{ID: access.TokenID{1}, Hash: auth.Hash{7}, Identity: "eve"}, hawser.ErrRequestMismatch},
		{token(2, "ci", now, false), hawser.ErrInvalid},
		{token(2, "ci", now+int64(time.Hour), false), nil},
		{token(3, "ci", 0, false), nil}, // rotate the token: the old and the new token are both valid for a while
		{&access.Enforce{On: true}, nil},
		{remove, hawser.ErrRefused},
		{&access.SetRule{Identity: "other", Role: auth.Admin}, nil},
		{remove, nil},
		{admin, nil},
		{&access.SetRule{Identity: "ci", Role: auth.Admin, Namespace: "default"}, hawser.ErrInvalid},
		{&access.EndTokens{ID: access.TokenID{2}}, nil},
	} {
		if res := i.apply(step.command)[0]; !errors.Is(res.Err, step.want) {
			t.Fatalf("step %d, %+v: %v, want %v", n, step.command, res.Err, step.want)
		}
	}
	r := accessOf(t, i.m)
	if !r.Enforced || len(r.Tokens) != 2 || len(r.Rules) != 2 || r.Tokens[1].Identity != "ci" {
		t.Errorf("%+v", r)
	}
	if live := (&access.Token{Expires: now}); live.IsLive(now) || !live.IsLive(now-1) {
		t.Error("a token expires at its time")
	}
	fsm.CheckStore(t, i.m)
}

// Restoring an archive keeps tokens and rules, including those added in the same Apply call, and
// they can be revoked during the restore.
func TestAccess_OutlivesImports(t *testing.T) {
	g := newGenerator(t, rand.New(rand.NewPCG(1, 2)))
	g.run(0, 50)
	items := archived(t, g.m, "", "")
	i := newImporter(t, g.stamp(0))
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{9}, Generation: 78})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	i.must(&access.AddToken{ID: access.TokenID{1}, Hash: auth.Hash{1}, Identity: "root", Admin: true})
	i.start()
	i.must(&access.AddToken{ID: access.TokenID{2}, Hash: auth.Hash{2}, Identity: "ci"})
	i.fill(rand.New(rand.NewPCG(1, 2)), items)
	i.must(i.end(items))
	if r := accessOf(t, i.m); len(r.Tokens) != 2 || len(r.Rules) != 1 {
		t.Errorf("%+v", r)
	}
}
