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
	"runtime"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hawser.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Claim: all configuration errors are reported together. Each error has its location and a
// suggested name, but never the setting's value. Starting the server reports the same errors as
// --check.
func TestSettings_MistakesComeTogether(t *testing.T) {
	file := configFile(t, "data_dir: hunter2\ncluster-secret: hunter2\nvoters: hunter2\nname: [hunter2]\nendpoints: hunter2\nstop-with-stdin: true\n")
	for _, more := range [][]string{nil, {"--check"}} {
		got := command(t, map[string]string{"HAWSER_INSECURE": "hunter2", "HAWSER_MIN_FREE_DISK": "hunter2"}, append([]string{"server", "--config", file}, more...)...)
		for _, want := range []string{
			"HAWSER_INSECURE must be true or false", "HAWSER_MIN_FREE_DISK must be an integer",
			"line 1: data_dir is not a setting; did you mean data-dir?", "line 2: cluster-secret is not a setting; did you mean cluster-secret-file?",
			"line 3: voters must be an integer", "line 4: name takes one value", "line 5: endpoints is not a setting", "line 6: stop-with-stdin is not a setting",
		} {
			if !strings.Contains(got.Stderr, want) {
				t.Errorf("%v: no %q in %s", more, want, got.Stderr)
			}
		}
		if got.Code != cmdutil.ExitUsage || strings.Contains(got.Stderr, "hunter2") || !strings.Contains(got.Stderr, file) {
			t.Errorf("%v: %+v", more, got)
		}
	}
}

// Claim: a malformed HTTP origin makes both the server's start and --check fail, whichever way the
// origin is configured.
func TestSettings_MalformedOrigin(t *testing.T) {
	file := configFile(t, "http-origin: [https://app.example, app.example]\n")
	for _, got := range []cmdtest.Result{
		command(t, nil, "server", "--http-origin", "https://app.example,*"),
		command(t, map[string]string{"HAWSER_HTTP_ORIGIN": "https://app.example, https://app.example/path"}, "server", "--check"),
		command(t, nil, "server", "--check", "--config", file),
	} {
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "--http-origin: origin 2 is malformed") {
			t.Errorf("%+v", got)
		}
	}
}

// Claim: if the configuration file is unreadable, that is the only error. The resulting missing
// settings are not reported.
func TestSettings_UnreadableFile(t *testing.T) {
	for _, path := range []string{t.TempDir(), filepath.Join(t.TempDir(), "none")} {
		got := command(t, nil, "server", "--check", "--config", path)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "errors in the configuration: 1\n- --config "+path) {
			t.Errorf("%+v", got)
		}
	}
}

// Claim: a file without settings is reported by name.
func TestSettings_EmptyFile(t *testing.T) {
	for _, text := range []string{"", "# name: n1\n"} {
		file := configFile(t, text)
		if got := command(t, nil, "server", "--check", "--config", file); got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, file+" has no settings") {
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
	if got.Code != cmdutil.ExitOK || got.Stderr != "" || !strings.Contains(got.Stdout, "node n1 can start") {
		t.Errorf("%+v", got)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the data directory: %v", err)
	}
	got = command(t, nil, "server", "--check", "--config", file, "--backup-every", "1h")
	if got.Code != cmdutil.ExitOK || !strings.Contains(got.Stderr, "--backup-to is not set") {
		t.Errorf("archives without a place: %+v", got)
	}
}

// Claim: HAWSER_CHECK works like --check, and the configuration file rejects the setting.
func TestSettings_CheckFromEnvironment(t *testing.T) {
	got := command(t, map[string]string{"HAWSER_CHECK": "1"}, "server")
	if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "errors in the configuration") {
		t.Errorf("%+v", got)
	}
	if got := command(t, nil, "server", "--config", configFile(t, "check: true\n")); !strings.Contains(got.Stderr, "check is not a setting") {
		t.Errorf("%+v", got)
	}
}

// Claim: every variable that a command's help names sets its flag.
func TestEnvironment_DocumentedVariablesAreRead(t *testing.T) {
	documented := regexp.MustCompile(`\[\$(HAWSER_\w+)\]`)
	checked := 0
	for i := range leaves(newApp(&cmdutil.Env{}).Commands) {
		env := &cmdutil.Env{Stdout: io.Discard, Stderr: io.Discard}
		app := newApp(env)
		leaf := leaves(app.Commands)[i]
		vars := map[string]string{}
		var flags []string
		for _, f := range leaf.Flags {
			found := documented.FindStringSubmatch(f.(cli.DocGenerationFlag).GetUsage())
			// Skip --context, because its variable is read before the flags are parsed.
			if name := f.Names()[0]; found != nil && name != cmdutil.FlagContext {
				vars[found[1]], flags = cmp.Or(map[string]string{cmdutil.FlagTimeout: "1s", cmdutil.FlagOutput: "json"}[name], "1"), append(flags, name)
			}
		}
		env.Getenv = func(name string) string { return vars[name] }
		leaf.Action = func(c *cli.Context) error {
			if leaf.Name == "server" {
				servercmd.ReadSettings(env, c)
			}
			for _, name := range flags {
				if checked++; !c.IsSet(name) {
					t.Errorf("%s ignores the variable of --%s", leaf.HelpName, name)
				}
			}
			return nil
		}
		normalized, err := normalizeArgs(app, strings.Fields(leaf.HelpName), env.Getenv)
		if err == nil {
			err = app.RunContext(t.Context(), normalized)
		}
		if err != nil {
			t.Errorf("%s: %v", leaf.HelpName, err)
		}
	}
	if checked < 500 {
		t.Errorf("only %d variables were checked", checked)
	}
}

// Claim: --check rejects a cache that cannot fit into memory, and reports an invalid backup interval
// without claiming that the backup location is missing.
func TestServer_CheckResources(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the node knows its memory only on Linux")
	}
	got := command(t, nil, "server", "--check", "--cache-size", "900TiB", "--backup-to", t.TempDir(), "--backup-incremental-every", "60")
	if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "--cache-size 900TiB: must be less than") || strings.Contains(got.Stderr, "--backup-to is not set") {
		t.Errorf("%+v", got)
	}
}
