// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/config/settingtest"
)

func keysFrom(t *testing.T, env map[string]string) (keys, error) {
	t.Helper()
	a, err := parseAddress("s3://backups", func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	return a.keys.read()
}

// Claim: the AWS environment variables accept keys in every form that is accepted for a Hawser
// token.
func TestKeys_VariableForms(t *testing.T) {
	cases := append(settingtest.Load(t).Tokens, settingtest.Case[string]{Name: "password", Text: "#a;b\n", Want: "#a;b"})
	for _, tc := range cases {
		got, err := keysFrom(t, map[string]string{"AWS_ACCESS_KEY_ID": tc.Text, "AWS_SECRET_ACCESS_KEY": tc.Text, "AWS_SESSION_TOKEN": tc.Text})
		if !tc.Error && (err != nil || got != keys{tc.Want, tc.Want, tc.Want}) {
			t.Errorf("%s: id %q, error %v", tc.Name, got.id, err)
		}
	}
	_, err := keysFrom(t, map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "SECRET\nSECRET"})
	if err == nil || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("a key of two lines: error %v", err)
	}
}

// Claim: a credentials file gives the same keys in every usual form and encoding.
func TestKeys_FileForms(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	const plain = "[backup]\naws_access_key_id = id\naws_secret_access_key = a#b:c=/\n"
	for name, text := range map[string]string{
		"plain":           plain,
		"CRLF":            strings.ReplaceAll(plain, "\n", "\r\n"),
		"CR":              strings.ReplaceAll(plain, "\n", "\r"),
		"colons":          strings.ReplaceAll(plain, " =", ":"),
		"profile prefix":  strings.Replace(plain, "[", "[profile ", 1),
		"inline comments": strings.ReplaceAll(plain, "\n", "  # of [Zoë]\n"),
		"comment lines":   "; old\n" + plain + "# aws_access_key_id = old\n;[other]\n",
		"quotes":          "[backup]\n  aws_access_key_id = \"id\" ; new\n  aws_secret_access_key='a#b:c=/'",
	} {
		for i, data := range settingtest.Encodings(text) {
			if err := os.WriteFile(file, data, 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := keysFrom(t, map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file + "\n", "AWS_PROFILE": "\"backup\"\r"})
			if err != nil || got != (keys{id: "id", secret: "a#b:c=/"}) {
				t.Errorf("%s, encoding %d: id %q, secret %q, error %v", name, i, got.id, got.secret, err)
			}
		}
	}
}

// Claim: UTF-16 without a byte order mark is rejected in a file, and its remains in a variable.
func TestKeys_UnmarkedUTF16(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	marked := settingtest.Encodings("[default]\naws_access_key_id = id\naws_secret_access_key = key\n")[2]
	if err := os.WriteFile(file, marked[2:], 0o600); err != nil {
		t.Fatal(err)
	}
	for _, env := range []map[string]string{
		{"AWS_SHARED_CREDENTIALS_FILE": file},
		{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "\xff\xfekey"},
	} {
		if _, err := keysFrom(t, env); err == nil || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%q: got %v, want an error that names UTF-16", env, err)
		}
	}
}
