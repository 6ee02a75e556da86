// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/config/settingtest"
)

// Claim: a misplaced secret appears in no error and no list of contexts.
func TestSecrets_AreNotPrinted(t *testing.T) {
	t.Parallel()
	token := settingtest.Load(t).Tokens[0].Want
	env := map[string]string{"XDG_CONFIG_HOME": t.TempDir()}
	command(t, env, "context", "add", "c", "--url", "http://me:SECRET@a.test")
	for _, text := range []string{command(t, env, "context", "list").stdout, command(t, env, "agent", "list", "--token="+token).stderr} {
		if strings.Contains(text, "SECRET") || !strings.Contains(text, "[hidden]") {
			t.Errorf("the secret is not hidden: %s", text)
		}
	}
}

// Claim: a secret that was given in place of a file name does not appear in the logged configuration.
func TestLogConfig_HidesSecrets(t *testing.T) {
	token := settingtest.Load(t).Tokens[0].Want
	var log strings.Builder
	logConfig(slog.New(slog.NewTextHandler(&log, nil)), cluster.Config{SecretFile: token, TLSKey: token, AdminTokenFile: token, EncryptionKeyFile: token})
	if text := log.String(); strings.Contains(text, "SECRET") || !strings.Contains(text, "[hidden]") {
		t.Errorf("the secret is not hidden: %s", text)
	}
}

// Claim: the token on stdin may follow comments, in every encoding.
func TestProof_StdinForms(t *testing.T) {
	t.Parallel()
	for i, data := range settingtest.Encodings("# CI\r\n\"hwt_a\" # new\r\n") {
		app := &cli.App{Reader: strings.NewReader(string(data)), Flags: []cli.Flag{&cli.StringFlag{Name: flagTokenFile, Value: "-"}}}
		app.Action = func(c *cli.Context) error {
			got, err := proofOf(c)
			if got.token != "hwt_a" {
				t.Errorf("encoding %d: token %q", i, got.token)
			}
			return err
		}
		if err := app.Run([]string{"hawser"}); err != nil {
			t.Error(err)
		}
	}
}
