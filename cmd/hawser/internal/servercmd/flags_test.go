// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/config/settingtest"
)

// Claim: a secret that was given in place of a file name does not appear in the logged configuration.
func TestLogConfig_HidesSecrets(t *testing.T) {
	token := settingtest.Load(t).Tokens[0].Want
	var log strings.Builder
	logConfig(slog.New(slog.NewTextHandler(&log, nil)), cluster.Config{SecretFile: token, TLSKey: token, AdminTokenFile: token, EncryptionKeyFile: token})
	if text := log.String(); strings.Contains(text, "SECRET") || !strings.Contains(text, "[hidden]") {
		t.Errorf("the secret is not hidden: %s", text)
	}
}

func TestLogConfig_ListsHTTPHosts(t *testing.T) {
	var log strings.Builder
	logConfig(slog.New(slog.NewTextHandler(&log, nil)), cluster.Config{HTTPHosts: []string{"a.test", "b.test"}})
	if !strings.Contains(log.String(), `http_hosts="[a.test b.test]"`) {
		t.Errorf("the host names are missing: %s", log.String())
	}
}
