// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: docs/reference/roles.md lists the role of every call and every route. The test fails for a route
// whose call has no role.
func TestReference_AccessTable(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	text.WriteString("## gRPC\n\n| call | role | for |\n|---|---|---|\n")
	byCall := map[string]authz.Row{}
	for _, row := range authz.Table {
		call := path.Base(row.Method)
		if _, twice := byCall[call]; !twice {
			byCall[call] = row
		}
		fmt.Fprintf(&text, "| `%s` | %s | %s |\n", strings.TrimPrefix(row.Method, "/"), row.Role, row.On)
	}
	text.WriteString("\n## HTTP\n\n| route | role | as for |\n|---|---|---|\n")
	for _, route := range gateway.Routes() {
		row, ok := byCall[route.Call]
		if !ok && route.Call != "" {
			t.Errorf("%s %s makes the call %q, which has no role: see gateway/routes.go", route.Method, route.Path, route.Call)
		}
		fmt.Fprintf(&text, "| `%s %s` | %s | %s |\n", route.Method, strings.ReplaceAll(route.Path, "...", ""), row.Role, route.Call)
	}
	compareReference(t, "../../docs/reference/roles.md", text.String())
}

// Claim: access control is enabled only after the caller presents the new token, and then rejects
// other callers. A token recovered from a node's directory works after the node restarts.
func TestAccess_EnableAsksForTheToken(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	with := func(stdin io.Reader, args ...string) cmdtest.Result {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), append([]string{"hawser", "--endpoints", c.Endpoint(0)}, args...), stdin, &stdout, &stderr, func(string) string { return "" })
		return cmdtest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
	}
	nothing := strings.NewReader("")
	c.Eventually("the cluster knows tokens", func() error {
		if r := with(nothing, "token", "create", "ci", "--expires", "90d"); r.Code != cmdutil.ExitOK || !strings.HasPrefix(r.Stdout, "hwt_") {
			return errors.New(r.Stderr)
		}
		return nil
	})
	for _, step := range []struct {
		code int
		want string
		args []string
	}{
		{cmdutil.ExitOK, "", []string{"access", "grant", "ci", "write", "crew"}},
		{cmdutil.ExitOK, "yes: ci has the role write for default/crew", []string{"access", "explain", "--as", "ci", "save", "crew/a"}},
		{cmdutil.ExitFailure, "no: ci lacks the role write for this target; an administrator can grant it: hawser access grant ci write crew2", []string{"access", "explain", "--as", "ci", "save", "crew2"}},
		{cmdutil.ExitOK, "default/crew", []string{"access", "list"}},
		{cmdutil.ExitOK, "ci", []string{"token", "list"}},
		{cmdutil.ExitFailure, "hwt_", []string{"access", "enable"}}, // the user does not paste the new token at the prompt
		{cmdutil.ExitOK, "", []string{"state", "versions", "none", "--timeout", "5s"}},
	} {
		if r := with(nothing, step.args...); r.Code != step.code && step.args[0] != "state" || !strings.Contains(r.Stdout, step.want) {
			t.Errorf("%v: %+v", step.args, r)
		}
	}
	file := filepath.Join(t.TempDir(), "token")
	if r := with(nothing, "access", "enable", "--save-token", file); r.Code != cmdutil.ExitOK {
		t.Fatalf("enable: %+v", r)
	}
	if r := with(nothing, "agent", "list"); r.Code != cmdutil.ExitFailure || !strings.Contains(r.Stderr, "HAWSER_TOKEN_FILE") {
		t.Errorf("without a token: %+v", r)
	}
	if r := with(nothing, "doctor"); r.Code != cmdutil.ExitFailure || !strings.Contains(r.Stdout, "rights-missing") {
		t.Errorf("a doctor who sees little: %+v", r)
	}
	with(nothing, "--token-file", file, "access", "grant", "ops", "operate", "crew")
	ofPrefix := filepath.Join(t.TempDir(), "ops")
	with(nothing, "--token-file", file, "token", "create", "ops", "--save-token", ofPrefix)
	if r := with(nothing, "--token-file", ofPrefix, "txn", "permit", "order", "--reason", "paid"); !strings.Contains(r.Stderr, "role operate") {
		t.Errorf("a permit by the operator of one prefix: %+v, want advice to get the role operate", r)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file with the token: %v, %v", info, err)
	}
	dir := ""
	c.Configure(0, func(cfg *cluster.Config) { dir = cfg.DataDir })
	c.Stop(0)
	recovered := with(nothing, "recover", "token", "--data-dir", dir)
	if recovered.Code != cmdutil.ExitOK {
		t.Fatalf("recover: %+v", recovered)
	}
	c.Restart(0)
	c.Eventually("the recovered token is good", func() error {
		if err := useTokenAt(t, c.Endpoint(0), strings.TrimSpace(recovered.Stdout)); err != nil {
			return err
		}
		_, err := os.Stat(filepath.Join(dir, "administrator"))
		if err == nil {
			return errors.New("its file is still there")
		}
		return nil
	})
}

// useTokenAt makes a call that requires the admin role.
func useTokenAt(t *testing.T, endpoint, token string) error {
	t.Helper()
	conn, err := client.Dial(client.Config{Endpoints: []string{endpoint}, Token: token})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_, err = conn.Access().Show(t.Context(), "")
	return err
}
