// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/authcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config/contexts"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a context stores file paths, but never a token. A context applies if it is selected by
// name or is the default, and flags override its settings. Method: fake listeners count the
// connections to each address.
func TestContext_Commands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	env := map[string]string{"XDG_CONFIG_HOME": dir, "HAWSER_NAMESPACE": "not-kept"}
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("hwt_secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := func(code int, text string, words ...string) cmdtest.Result {
		t.Helper()
		got := command(t, env, words...)
		if got.Code != code || !strings.Contains(got.Stdout+got.Stderr, text) || strings.Contains(got.Stdout+got.Stderr, "hwt_secret") {
			t.Errorf("%q: %+v, want code %d and %q", words, got, code, text)
		}
		return got
	}
	one, askedOne := countingListener(t)
	other, askedOther := countingListener(t)
	want(cmdutil.ExitUsage, "--endpoints", "context", "add", "prod")
	want(cmdutil.ExitUsage, "must be", "context", "add", "../prod", "--endpoints", one)
	want(cmdutil.ExitUsage, "no-such", "context", "add", "prod", "--endpoints", one, "--tls-ca", filepath.Join(dir, "no-such"))
	want(cmdutil.ExitOK, "hawser context use prod", "context", "add", "prod", "--endpoints", one, "--url", "http://"+one, "--token-file", token)
	want(cmdutil.ExitUsage, "already", "context", "add", "prod", "--endpoints", one)
	want(cmdutil.ExitOK, "", "context", "add", "lab", "--endpoints", other)
	kept, err := os.ReadFile(contexts.Path(func(name string) string { return env[name] }))
	if err != nil || strings.Contains(string(kept), "hwt_") || strings.Contains(string(kept), "not-kept") {
		t.Errorf("the file has %s, %v", kept, err)
	}
	asks := func(asked *atomic.Int64, more ...string) {
		t.Helper()
		before := asked.Load()
		want(cmdutil.ExitUnavailable, "", append([]string{"state", "versions", "a", "--timeout", "300ms"}, more...)...)
		if asked.Load() == before {
			t.Errorf("%q has asked another cluster", more)
		}
	}
	asks(askedOne, "--context", "prod")
	want(cmdutil.ExitUsage, `context "no" not found in`, "state", "versions", "a", "--context", "no")
	want(cmdutil.ExitOK, "", "context", "use", "prod")
	want(cmdutil.ExitUsage, "available contexts: lab, prod", "context", "use", "no")
	asks(askedOne)
	asks(askedOther, "--endpoints", other)
	env["HAWSER_CONTEXT"] = "lab"
	asks(askedOther)
	delete(env, "HAWSER_CONTEXT")
	list := cmdtest.Decode[[]authcmd.ContextView](t, want(cmdutil.ExitOK, "", "context", "list", "-o", "json").Stdout)
	if len(list) != 2 || list[0].InUse || !list[1].InUse || list[1].TokenFile != token || list[1].Endpoints != one {
		t.Errorf("the list is %+v", list)
	}
	want(cmdutil.ExitOK, "", "context", "remove", "prod")
	want(cmdutil.ExitUsage, "lab", "context", "remove", "prod")
	if list := cmdtest.Decode[[]authcmd.ContextView](t, want(cmdutil.ExitOK, "", "context", "list", "-o", "json").Stdout); len(list) != 1 || list[0].InUse {
		t.Errorf("the list is %+v", list)
	}
}

func countingListener(t *testing.T) (address string, connected *atomic.Int64) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	connected, done := new(atomic.Int64), make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			connected.Add(1)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { _ = l.Close(); <-done })
	return l.Addr().String(), connected
}
