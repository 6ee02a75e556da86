// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// settingsOf returns the configuration with which "hawser server" would start, and the errors in
// its settings.
func settingsOf(t *testing.T, vars map[string]string, args ...string) (cfg cluster.Config, errs []error) {
	t.Helper()
	env := &cmdutil.Env{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Getenv: func(name string) string { return vars[name] }}
	server := cmdutil.Offline(Command(env))
	server.Action = func(c *cli.Context) error {
		errs = ReadSettings(env, c)
		cfg, _, _ = readServerFlags(env, c, &logLevel{value: "info"})
		return nil
	}
	app := &cli.App{Commands: []*cli.Command{server}, DisableSliceFlagSeparator: true}
	if err := app.RunContext(t.Context(), append([]string{"hawser", "server"}, args...)); err != nil {
		t.Fatal(err)
	}
	return cfg, errs
}

// Claim: a flag overrides the environment, which overrides the file. An empty value in the file
// keeps the default.
func TestSettings_Precedence(t *testing.T) {
	file := configFile(t, "name: file\ndata-dir: file\nlog-store: boltdb\njoin: [a:1, b:2]\nvoters: 5\ninsecure: yes\nclient-addr:\nhttp-addr: ''\n")
	vars := map[string]string{"HAWSER_CONFIG": file, "HAWSER_NAME": "environment", "HAWSER_DATA_DIR": "environment", "HAWSER_VOTERS": ""}
	cfg, errs := settingsOf(t, vars, "--name", "flag")
	if errs != nil {
		t.Fatal(errs)
	}
	if cfg.Name != "flag" || cfg.DataDir != "environment" || cfg.LogStore != "boltdb" || !slices.Equal(cfg.Join, []string{"a:1", "b:2"}) ||
		cfg.Voters != 5 || !cfg.Insecure || cfg.ClientAddr != cluster.DefaultClientAddr || cfg.HTTPAddr != cluster.DefaultHTTPAddr {
		t.Errorf("%+v", cfg)
	}
	if cfg, _ = settingsOf(t, vars, "--join", "c:3", "--insecure=false"); !slices.Equal(cfg.Join, []string{"c:3"}) || cfg.Insecure {
		t.Errorf("a list and false as flags: %+v", cfg)
	}
}

// Claim: the manual's example configuration file lists every setting. The file is valid both
// unchanged and with every setting uncommented.
func TestSettings_Example(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/hawser.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(string(text), "$1")
	oneKey := regexp.MustCompile(`(?m)^encryption-key-command:.*$`).ReplaceAllString(all, "") // this setting cannot be combined with encryption-key-file
	oneKey = strings.Replace(oneKey, "/etc/hawser/webhook", "'"+configFile(t, "https://chat.example/hook\n")+"'", 1)
	for _, text := range []string{string(text), oneKey} {
		cfg, errs := settingsOf(t, nil, "--config", configFile(t, text))
		if err := errors.Join(append(errs, cfg.Validate())...); err != nil {
			t.Error(err)
		}
	}
	for name := range Settings {
		if inConfigFile(name) != strings.Contains("\n"+all, "\n"+name+":") {
			t.Errorf("docs/hawser.yaml and the setting %s", name)
		}
	}
}

// Claim: a list of hosts is split at commas, whether it comes from a flag, the environment or the
// configuration file.
func TestSettings_HostsSplitAtCommas(t *testing.T) {
	const list = "a.test,b.test:7480, https://bücher.test/"
	for _, tc := range []struct {
		vars map[string]string
		args []string
	}{
		{nil, []string{"--http-host", list}},
		{nil, []string{"--http-host", "a.test,", "--http-host", "b.test,bücher.test"}},
		{map[string]string{"HAWSER_HTTP_HOST": list}, nil},
		{nil, []string{"--config", configFile(t, "http-host: "+list+"\n")}},
		{nil, []string{"--config", configFile(t, "http-host: ['a.test,b.test', bücher.test]\n")}},
	} {
		cfg, errs := settingsOf(t, tc.vars, tc.args...)
		if want := []string{"a.test", "b.test", "xn--bcher-kva.test"}; errs != nil || !slices.Equal(cfg.HTTPHosts, want) {
			t.Errorf("%v: got %q, %v", tc, cfg.HTTPHosts, errs)
		}
	}
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hawser.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
