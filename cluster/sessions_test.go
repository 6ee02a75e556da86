// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"net/http"
	"sync"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: only an administrator can end all sessions of one identity, and can do so through any
// node. The sessions of other identities stay.
func TestSessions_AnAdministratorEndsThem(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c, ctx := simtest.StartCluster(t, 3), t.Context()
		withAPI(t, c)
		if err := c.Client().OpenSession(ctx, hawser.SessionID{1}); err != nil {
			t.Fatal(err)
		}
		root := guarded(t, c)
		admin := as(t, c, (c.Leader()+1)%3, root)
		writer := func(who string) *client.Client {
			return as(t, c, 0, identity(t, admin, client.AccessRule{Identity: who, Role: "operate", Namespace: "default"}))
		}
		greedy, other := writer("greedy"), writer("other")
		saveEach(t, admin, "a")
		open := func(by *client.Client, session hawser.SessionID) {
			err := by.OpenSession(ctx, session)
			for attempt := 0; err != nil && attempt < 10; attempt++ { // on an overloaded machine, the cluster may lose its leader
				err = by.OpenSession(ctx, session)
			}
			if err != nil {
				t.Error(err)
			}
		}
		open(other, hawser.SessionID{2})
		var opening sync.WaitGroup
		for range 20 { // one call cannot end all 600 sessions
			opening.Go(func() {
				for range 30 {
					open(greedy, hawser.NewSessionID())
				}
			})
		}
		opening.Wait()
		if _, err := other.EndSessions(ctx, "greedy"); !errors.Is(err, hawser.ErrPermissionDenied) {
			t.Errorf("by somebody else: %v", err)
		}
		if _, err := admin.EndSessions(ctx, ""); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("without an identity: %v", err)
		}
		if n, err := admin.EndSessions(ctx, "greedy"); n > 600 || err != nil { // the count is lower if the client retried the call
			t.Errorf("%d have ended, %v", n, err)
		}
		if n, err := admin.EndSessions(ctx, "greedy"); n != 0 || err != nil {
			t.Errorf("%d were left, %v", n, err)
		}
		for query, session := range map[string]hawser.SessionID{"anonymous=true": {1}, "identity=other": {2}} {
			send := func(sequence uint64) error {
				_, err := other.Sender().Send(ctx, "a", nil, client.WithNewMessageID(hawser.MessageID{Session: session, Sequence: sequence}))
				return err
			}
			before := send(1)
			status, _ := overHTTP(t, c, "DELETE /v1/sessions?"+query, "", root, "")
			if after := send(2); before != nil || status != http.StatusOK || !errors.Is(after, hawser.ErrRefused) && !errors.Is(after, hawser.ErrRequestExpired) {
				t.Errorf("%s: before %v, status %d, after %v", query, before, status, after)
			}
		}
	})
}
