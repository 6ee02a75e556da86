// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config/contexts"
	"github.com/hawserdb/hawser/internal/config/settingtest"
)

func isRefusedWithoutSecret(err error) bool {
	return errors.Is(err, hawser.ErrInvalid) && !strings.Contains(fmt.Sprintf("%v %+v", err, err), "SECRET")
}

// Claim: every form of a token works as a field, a variable, a file and the file of a context.
func TestDial_TokenForms(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "token")
	saved := contexts.File{Contexts: map[string]map[string]string{"c": {"token_file": file}}}
	if err := saved.Write(filepath.Join(dir, "hawser", "contexts.json")); err != nil {
		t.Fatal(err)
	}
	for _, tc := range settingtest.Load(t).Tokens {
		check := func(cfg Config) {
			t.Helper()
			c, err := Dial(cfg)
			if tc.Error || err != nil {
				if !tc.Error || !isRefusedWithoutSecret(err) || !strings.Contains(err.Error(), tc.Cause) {
					t.Errorf("%s: error %v", tc.Name, err)
				}
				return
			}
			defer c.Close()
			if got := newBearer(c.conn.cfg).current(); got != tc.Want {
				t.Errorf("%s: token %q, want %q", tc.Name, got, tc.Want)
			}
			if text := fmt.Sprintf("%v %+v %#v %+v", cfg, &cfg, cfg, c); strings.Contains(text, "SECRET") {
				t.Errorf("%s: the token is printed: %s", tc.Name, text)
			}
		}
		fromEnv := func(name, value string) Config {
			cfg, err := configFrom(func(key string) string { return map[string]string{name: value, "XDG_CONFIG_HOME": dir}[key] })
			if err != nil {
				t.Fatal(err)
			}
			return cfg
		}
		check(fromEnv("HAWSER_TOKEN", tc.Text))
		for _, data := range settingtest.Encodings(tc.Text) {
			if err := os.WriteFile(file, data, 0o600); err != nil {
				t.Fatal(err)
			}
			check(Config{Token: string(data)})
			check(fromEnv("HAWSER_TOKEN_FILE", `"`+file+"\"\r\n"))
			check(fromEnv("HAWSER_CONTEXT", "'c'\n"))
		}
	}
}

// Claim: every form of a list of addresses works in HAWSER_ENDPOINTS.
func TestConfigFromEnv_AddressForms(t *testing.T) {
	for _, tc := range settingtest.Load(t).Addresses {
		cfg, err := configFrom(func(key string) string { return map[string]string{"HAWSER_ENDPOINTS": tc.Text}[key] })
		if tc.Error && !isRefusedWithoutSecret(err) || !tc.Error && (err != nil || !slices.Equal(cfg.Endpoints, tc.Want)) {
			t.Errorf("%s: endpoints %q, error %v", tc.Name, cfg.Endpoints, err)
		}
	}
}

// Claim: a secret that is given instead of a file name or an address does not appear in the error.
func TestDial_MisplacedSecrets(t *testing.T) {
	token := settingtest.Load(t).Tokens[0].Want
	for i, cfg := range []Config{
		{Files: Files{Token: token}},
		{Files: Files{CA: "-----BEGIN PRIVATE KEY-----\nSECRET"}},
		{Endpoints: []string{"me:SECRET@a.test:7420"}},
	} {
		if _, err := Dial(cfg); !isRefusedWithoutSecret(err) {
			t.Errorf("configuration %d: error %v", i, err)
		}
	}
}

// Claim: token files are accepted as editors and shells write them, including those on Windows.
func TestReadToken_Forms(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, text := range []string{"abc", "abc\n", "\ufeffabc \r\n", "\"abc\"\r\n", " 'abc'\t", "\xff\xfea\x00b\x00c\x00\r\x00\n\x00"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if token, err := readToken(file); token != "abc" || err != nil {
			t.Errorf("%q is read as %q, %v", text, token, err)
		}
	}
	for _, text := range []string{"", "\r\n", "abc\ndef\n", "my token"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if token, err := readToken(file); err == nil {
			t.Errorf("%q is read as %q", text, token)
		}
	}
}
