// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/sockowner"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// listenAsUser1000 opens a port of user 1000, on which peer identifies the callers. The channel receives
// the first connection that the port accepts.
func listenAsUser1000(t *testing.T, peer func(*net.TCPConn) (int, error)) (address string, accepted <-chan net.Conn) {
	t.Helper()
	ports := &ownUserPorts{uid: 1000, peer: peer, refusals: startRefusals(), log: slog.New(slog.DiscardHandler)}
	l, err := ports.Listen(t.Context(), "tcp", "127.0.0.1:0")
	cmdtest.NoError(t, err)
	first := make(chan net.Conn, 1)
	go func() {
		defer close(first)
		if conn, err := l.Accept(); err == nil {
			first <- conn
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		if conn, ok := <-first; ok {
			_ = conn.Close()
			t.Error("the port has accepted an unexpected connection")
		}
		ports.close()
	})
	return l.Addr().String(), first
}

// Claim: another or an unknown user gets the cause and the flag as "permission denied", over gRPC and HTTP.
func TestOwnUser_ExplainsRefusals(t *testing.T) {
	for cause, peer := range map[string]func(*net.TCPConn) (int, error){
		"you are user 1001":    func(*net.TCPConn) (int, error) { return 1001, nil },
		"your user is unknown": func(*net.TCPConn) (int, error) { return 0, sockowner.ErrNoOwner },
	} {
		address, _ := listenAsUser1000(t, peer)
		conn, err := client.Dial(client.Config{Endpoints: []string{address}, Logger: cmdutil.NoLog()})
		cmdtest.NoError(t, err)
		_, callErr := conn.Agent("a").Show(t.Context())
		_ = conn.Close()
		if !errors.Is(callErr, hawser.ErrPermissionDenied) {
			t.Fatalf("gRPC: got %v, want permission denied", callErr)
		}

		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/v1/state/a", nil)
		cmdtest.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		cmdtest.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		cmdtest.NoError(t, errors.Join(err, response.Body.Close()))
		if response.StatusCode != http.StatusForbidden {
			t.Errorf("HTTP: got %s, want 403", response.Status)
		}
		for _, text := range []string{callErr.Error(), string(body)} {
			if !strings.Contains(text, cause) || !strings.Contains(text, "--all-users") {
				t.Errorf("got %q, want %q and the flag", text, cause)
			}
		}
	}
}

// Claim: silent connections of another user do not keep the port from accepting its own user.
func TestOwnUser_AcceptsAfterManyRefusals(t *testing.T) {
	const refused = maxRefused + 10
	calls := 0
	address, accepted := listenAsUser1000(t, func(*net.TCPConn) (int, error) {
		calls++
		if calls <= refused {
			return 1001, nil
		}
		return 1000, nil
	})
	for range refused + 1 {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		cmdtest.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
	}
	_ = (<-accepted).Close()
	if calls != refused+1 {
		t.Errorf("the port accepted connection %d, want %d", calls, refused+1)
	}
}
