// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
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
)

// settingsOf returns the configuration with which "hawser server" would start, and the errors in
// its settings.
func settingsOf(t *testing.T, env map[string]string, args ...string) (cfg cluster.Config, faults []error) {
	t.Helper()
	p := &program{stdin: strings.NewReader(""), stdout: io.Discard, stderr: io.Discard, getenv: func(name string) string { return env[name] }}
	server := offline(p.server())
	server.Action = func(c *cli.Context) error {
		faults = p.readSettings(c)
		cfg, _, _ = p.readServerFlags(c, &logLevel{given: "info"})
		return nil
	}
	app := &cli.App{Commands: []*cli.Command{server}, DisableSliceFlagSeparator: true}
	if err := app.RunContext(t.Context(), append([]string{"hawser", "server"}, args...)); err != nil {
		t.Fatal(err)
	}
	return cfg, faults
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hawser.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Claim: a flag overrides the environment, which overrides the file. An empty value in the file
// keeps the default.
func TestSettings_WhichWins(t *testing.T) {
	file := configFile(t, "name: file\ndata-dir: file\nlog-store: boltdb\njoin: [a:1, b:2]\nvoters: 5\ninsecure: yes\nclient-addr:\nhttp-addr: ''\n")
	env := map[string]string{"HAWSER_CONFIG": file, "HAWSER_NAME": "environment", "HAWSER_DATA_DIR": "environment", "HAWSER_VOTERS": ""}
	cfg, faults := settingsOf(t, env, "--name", "flag")
	if faults != nil {
		t.Fatal(faults)
	}
	if cfg.Name != "flag" || cfg.DataDir != "environment" || cfg.LogStore != "boltdb" || !slices.Equal(cfg.Join, []string{"a:1", "b:2"}) ||
		cfg.Voters != 5 || !cfg.Insecure || cfg.ClientAddr != cluster.DefaultClientAddr || cfg.HTTPAddr != cluster.DefaultHTTPAddr {
		t.Errorf("%+v", cfg)
	}
	if cfg, _ = settingsOf(t, env, "--join", "c:3", "--insecure=false"); !slices.Equal(cfg.Join, []string{"c:3"}) || cfg.Insecure {
		t.Errorf("a list and false as flags: %+v", cfg)
	}
}

// Claim: all errors are reported together, each with its location and the intended name, and none
// shows a value. A start reports the same errors as --check.
func TestSettings_MistakesComeTogether(t *testing.T) {
	file := configFile(t, "data_dir: hunter2\ncluster-secret: hunter2\nvoters: hunter2\nname: [hunter2]\nendpoints: hunter2\nstop-with-stdin: true\n")
	for _, more := range [][]string{nil, {"--check"}} {
		got := command(t, map[string]string{"HAWSER_INSECURE": "hunter2", "HAWSER_MIN_FREE_DISK": "hunter2"}, append([]string{"server", "--config", file}, more...)...)
		for _, want := range []string{
			"HAWSER_INSECURE must be true or false", "HAWSER_MIN_FREE_DISK must be a whole number",
			"line 1: data_dir is not a setting; did you mean data-dir?", "line 2: cluster-secret is not a setting; did you mean cluster-secret-file?",
			"line 3: voters must be a whole number", "line 4: name takes one value", "line 5: endpoints is not a setting", "line 6: stop-with-stdin is not a setting",
		} {
			if !strings.Contains(got.stderr, want) {
				t.Errorf("%v: no %q in %s", more, want, got.stderr)
			}
		}
		if got.code != codeUsage || strings.Contains(got.stderr, "hunter2") || !strings.Contains(got.stderr, file) {
			t.Errorf("%v: %+v", more, got)
		}
	}
}

// Claim: a malformed origin stops a start and fails a check, wherever it is set.
func TestSettings_MalformedOrigin(t *testing.T) {
	file := configFile(t, "http-origin: [https://app.example, app.example]\n")
	for _, got := range []result{
		command(t, nil, "server", "--http-origin", "https://app.example,*"),
		command(t, map[string]string{"HAWSER_HTTP_ORIGIN": "https://app.example, https://app.example/path"}, "server", "--check"),
		command(t, nil, "server", "--check", "--config", file),
	} {
		if got.code != codeUsage || !strings.Contains(got.stderr, "--http-origin: origin 2 is malformed") {
			t.Errorf("%+v", got)
		}
	}
}

// Claim: an unreadable file is reported as the only error, without the settings that are missing as
// a result.
func TestSettings_UnreadableFile(t *testing.T) {
	for _, path := range []string{t.TempDir(), filepath.Join(t.TempDir(), "none")} {
		got := command(t, nil, "server", "--check", "--config", path)
		if got.code != codeUsage || !strings.Contains(got.stderr, "mistakes in the configuration: 1\n- --config "+path) {
			t.Errorf("%+v", got)
		}
	}
}

// Claim: a file without settings is reported by name.
func TestSettings_EmptyFile(t *testing.T) {
	for _, text := range []string{"", "# name: n1\n"} {
		file := configFile(t, text)
		if got := command(t, nil, "server", "--check", "--config", file); got.code != codeUsage || !strings.Contains(got.stderr, file+" has no settings") {
			t.Errorf("%q: %+v", text, got)
		}
	}
}

// Claim: --check reports success with exit code 0, and creates nothing.
func TestSettings_CheckOfAGoodFile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	file := configFile(t, "name: n1\nbootstrap-expect: 1\nmin-free-disk: -1\n"+
		"client-addr: 127.0.0.1:0\npeer-addr: 127.0.0.1:0\ngossip-addr: 127.0.0.1:0\nhttp-addr: 127.0.0.1:0\ndata-dir: '"+dir+"'\n")
	got := command(t, nil, "server", "--check", "--config", file)
	if got.code != codeOK || got.stderr != "" || !strings.Contains(got.stdout, "node n1 can start") {
		t.Errorf("%+v", got)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the data directory: %v", err)
	}
	got = command(t, nil, "server", "--check", "--config", file, "--backup-every", "1h")
	if got.code != codeOK || !strings.Contains(got.stderr, "--backup-to is missing") {
		t.Errorf("archives without a place: %+v", got)
	}
}

// Claim: the example in the manual lists every setting, and is valid both as it is and with every
// line uncommented.
func TestSettings_Example(t *testing.T) {
	text, err := os.ReadFile("../../docs/hawser.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(string(text), "$1")
	oneKey := regexp.MustCompile(`(?m)^encryption-key-command:.*$`).ReplaceAllString(all, "") // conflicts with the key file
	oneKey = strings.Replace(oneKey, "/etc/hawser/webhook", "'"+configFile(t, "https://chat.example/hook\n")+"'", 1)
	for _, text := range []string{string(text), oneKey} {
		cfg, faults := settingsOf(t, nil, "--config", configFile(t, text))
		if err := errors.Join(append(faults, cfg.Validate())...); err != nil {
			t.Error(err)
		}
	}
	for name := range inServerEnvironment {
		if inConfigFile(name) != strings.Contains("\n"+all, "\n"+name+":") {
			t.Errorf("docs/hawser.yaml and the setting %s", name)
		}
	}
}

// Claim: a list of hosts is split at commas, wherever it is set.
func TestSettings_HostsSplitAtCommas(t *testing.T) {
	const list = "a.test,b.test:7480, https://bücher.test/"
	for _, tc := range []struct {
		env  map[string]string
		args []string
	}{
		{nil, []string{"--http-host", list}},
		{nil, []string{"--http-host", "a.test,", "--http-host", "b.test,bücher.test"}},
		{map[string]string{"HAWSER_HTTP_HOST": list}, nil},
		{nil, []string{"--config", configFile(t, "http-host: "+list+"\n")}},
		{nil, []string{"--config", configFile(t, "http-host: ['a.test,b.test', bücher.test]\n")}},
	} {
		cfg, faults := settingsOf(t, tc.env, tc.args...)
		if want := []string{"a.test", "b.test", "xn--bcher-kva.test"}; faults != nil || !slices.Equal(cfg.HTTPHosts, want) {
			t.Errorf("%v: got %q, %v", tc, cfg.HTTPHosts, faults)
		}
	}
}

// Claim: HAWSER_CHECK works like --check, and the configuration file rejects the setting.
func TestSettings_CheckFromEnvironment(t *testing.T) {
	got := command(t, map[string]string{"HAWSER_CHECK": "1"}, "server")
	if got.code != codeUsage || !strings.Contains(got.stderr, "mistakes in the configuration") {
		t.Errorf("%+v", got)
	}
	if got := command(t, nil, "server", "--config", configFile(t, "check: true\n")); !strings.Contains(got.stderr, "check is not a setting") {
		t.Errorf("%+v", got)
	}
}

// Claim: every variable that a command's help names sets its flag.
func TestEnvironment_DocumentedVariablesAreRead(t *testing.T) {
	documented := regexp.MustCompile(`\[\$(HAWSER_\w+)\]`)
	checked := 0
	for i := range leaves((&program{}).app().Commands) {
		p := &program{stdout: io.Discard, stderr: io.Discard}
		app := p.app()
		leaf := leaves(app.Commands)[i]
		env := map[string]string{}
		var flags []string
		for _, f := range leaf.Flags {
			found := documented.FindStringSubmatch(f.(cli.DocGenerationFlag).GetUsage())
			// The context is applied before the flags are parsed.
			if name := f.Names()[0]; found != nil && name != flagContext {
				env[found[1]], flags = cmp.Or(map[string]string{flagTimeout: "1s", flagOutput: outputJSON}[name], "1"), append(flags, name)
			}
		}
		p.getenv = func(name string) string { return env[name] }
		leaf.Action = func(c *cli.Context) error {
			if leaf.Name == "server" {
				p.readSettings(c)
			}
			for _, name := range flags {
				if checked++; !c.IsSet(name) {
					t.Errorf("%s ignores the variable of --%s", leaf.HelpName, name)
				}
			}
			return nil
		}
		arranged, err := arrange(app, strings.Fields(leaf.HelpName), p.getenv)
		if err == nil {
			err = app.RunContext(t.Context(), arranged)
		}
		if err != nil {
			t.Errorf("%s: %v", leaf.HelpName, err)
		}
	}
	if checked < 500 {
		t.Errorf("only %d variables were checked", checked)
	}
}
