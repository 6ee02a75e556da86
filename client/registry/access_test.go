// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/registry"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: a refused registration suggests a grant for the service, which also covers later processes.
func TestRegister_SuggestsGrantForTheService(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	dial := func(token string) *client.Client {
		conn, err := client.Dial(client.Config{Endpoints: []string{c.Endpoint(0)}, Token: token})
		check(err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	var admin string
	c.Eventually("the cluster creates tokens", func() (err error) {
		admin, _, err = c.Client().Access().CreateAdminToken(t.Context(), "root", 0)
		return err
	})
	access := dial(admin).Access()
	token, _, err := access.CreateToken(t.Context(), "ci", 0)
	check(err)
	check(access.Grant(t.Context(), client.AccessRule{Identity: "ci", Role: "write", Namespace: hawser.DefaultNamespace, Prefix: "other"}))
	check(access.Enforce(t.Context(), true))
	err = registry.Register(t.Context(), dial(token), registry.Registration{Service: "search", Address: "a:1"})
	if !errors.Is(err, hawser.ErrPermissionDenied) || !strings.HasSuffix(err.Error(), "hawser access grant ci write search") {
		t.Errorf("got %v", err)
	}
}
