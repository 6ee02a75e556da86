// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package contexts_test

import (
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hawserdb/hawser/internal/config/contexts"
)

// Claim: an explicitly selected context overrides the environment. The default context applies only
// if nothing else selects a cluster.
func TestEnvironment_Precedence(t *testing.T) {
	home := t.TempDir()
	env := map[string]string{"XDG_CONFIG_HOME": home}
	getenv := func(name string) string { return env[name] }
	file := contexts.File{Use: "dev", Contexts: map[string]map[string]string{
		"dev":  {"endpoints": "dev:1", "token_file": "/dev-token"},
		"prod": {"endpoints": "prod:1", "token_file": "/prod-token", "tls_ca": "/ca"},
	}}
	if err := file.Write(contexts.Path(getenv)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		about    string
		env      map[string]string
		name     string
		isPlaced bool
		want     map[string]string
	}{
		{"in use", nil, "", false, map[string]string{"HAWSER_ENDPOINTS": "dev:1", "HAWSER_TOKEN_FILE": "/dev-token", "HAWSER_TLS_CA": ""}},
		{"in use, own token", map[string]string{"HAWSER_TOKEN": "x"}, "", false, map[string]string{"HAWSER_ENDPOINTS": "dev:1", "HAWSER_TOKEN": "x"}},
		{"elsewhere", map[string]string{"HAWSER_ENDPOINTS": "e:1"}, "", false, map[string]string{"HAWSER_ENDPOINTS": "e:1", "HAWSER_TOKEN_FILE": ""}},
		{"elsewhere by HTTP", map[string]string{"HAWSER_URL": "http://e"}, "", false, map[string]string{"HAWSER_ENDPOINTS": "", "HAWSER_TOKEN_FILE": ""}},
		{"elsewhere by flag", nil, "", true, map[string]string{"HAWSER_ENDPOINTS": "", "HAWSER_TOKEN_FILE": ""}},
		{
			"named",
			map[string]string{"HAWSER_ENDPOINTS": "e:1", "HAWSER_TOKEN": "x", "HAWSER_NAMESPACE": "n"},
			"prod", true,
			map[string]string{"HAWSER_ENDPOINTS": "prod:1", "HAWSER_TOKEN_FILE": "/prod-token", "HAWSER_TOKEN": "", "HAWSER_NAMESPACE": "n", "HAWSER_TLS_CA": "/ca"},
		},
		{"named by variable", map[string]string{"HAWSER_CONTEXT": "prod"}, "", false, map[string]string{"HAWSER_ENDPOINTS": "prod:1", "PATH": ""}},
	} {
		clear(env)
		env["XDG_CONFIG_HOME"] = home
		maps.Copy(env, test.env)
		got, err := contexts.Environment(getenv, test.name, test.isPlaced)
		if err != nil {
			t.Fatalf("%s: %v", test.about, err)
		}
		for name, want := range test.want {
			if got := got(name); got != want {
				t.Errorf("%s: %s is %q, want %q", test.about, name, got, want)
			}
		}
	}
	if _, err := contexts.Environment(getenv, "no", false); err == nil {
		t.Error("an unknown context is nothing to complain about")
	}
}

// Claim: the file is private to its owner, and a file writable by others is rejected.
func TestRead_Permissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hawser", "contexts.json")
	if f, err := contexts.Read(path); err != nil || len(f.Names()) != 0 {
		t.Errorf("without a file: %v, %v", f, err)
	}
	if err := (contexts.File{}).Write(path); err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS == "windows" {
		return
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("its mode is %v, %v", info.Mode(), err)
	}
	if err := os.Chmod(path, 0o620); err != nil {
		t.Fatal(err)
	}
	if _, err := contexts.Read(path); err == nil {
		t.Error("a file that others can write is taken")
	}
}

// Claim: Read accepts a byte order mark, and keys that later versions add. It rejects an
// unsupported encoding and a duplicate key.
func TestRead_AsEditorsSaveIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "contexts.json")
	for text, isGood := range map[string]bool{
		"\ufeff{\"use\":\"a\",\"later\":1}\r\n": true, "{\"use\":\"J\xf6rg\"}": false, `{"use":"b","use":"a"}`: false, `{"use":"a"}}`: false,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if f, err := contexts.Read(path); (err == nil) != isGood || isGood && f.Use != "a" {
			t.Errorf("%q: %+v, %v", text, f, err)
		}
	}
}
