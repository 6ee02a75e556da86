// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The address and the AWS variables determine the bucket and credentials. Errors do not quote
// invalid input.
func TestParseAddress(t *testing.T) {
	t.Setenv("HOME", "/home/a")
	env := map[string]string{"AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "s3cr3t"}
	getenv := func(name string) string { return env[name] }
	a, err := parseAddress("s3://backups/hawser/?endpoint=http://127.0.0.1:9000", getenv)
	if err != nil || a.bucket != "backups" || a.prefix != "hawser/" || a.endpoint != "http://127.0.0.1:9000" || a.region != "eu-west-1" || a.String() != "s3://backups/hawser" {
		t.Errorf("%+v, %v", a, err)
	}
	if k, err := a.keys.read(); err != nil || k.id != "id" || k.secret != "s3cr3t" {
		t.Errorf("%+v, %v", k, err)
	}
	if text := fmt.Sprintf("%v %+v %#v %v %s", a.keys, a, a.keys, a.keys.static, a); strings.Contains(text, "s3cr3t") {
		t.Errorf("the secret is shown: %s", text)
	}
	a, err = parseAddress("s3://backups", func(string) string { return "" })
	if err != nil || a.prefix != "" || a.endpoint != "" || a.region != "us-east-1" || a.keys.file != filepath.Join("/home/a", ".aws", "credentials") {
		t.Errorf("%+v, %v", a, err)
	}
	for _, text := range []string{
		"", "s3://", "s3:///hidden", "https://hidden/x", "s3://hidden:hidden@backups/x", "s3://backups?hidden=1", "s3://backups?region=hidden&region=b",
		"s3://backups?endpoint=hidden", "s3://backups?endpoint=http://hidden:hidden@a", "s3://backups?endpoint=ftp://hidden", "s3://hid\x7fden",
	} {
		if a, err := parseAddress(text, getenv); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %+v, %v", text, a, err)
		}
	}
}

// Keys come from the profile's section of the credentials file, and the file is read again on every
// call.
func TestKeySource(t *testing.T) {
	s := keySource{file: filepath.Join(t.TempDir(), "credentials"), profile: "b"}
	if _, err := s.read(); err == nil || !strings.Contains(err.Error(), s.file) {
		t.Error(err)
	}
	for _, test := range []struct{ text, id, session string }{
		{"[a]\naws_access_key_id=1\naws_secret_access_key=x\n[b]\n# a comment\naws_access_key_id = 2\naws_secret_access_key = y=z\n", "2", ""},
		{"[b]\r\naws_access_key_id=3\r\naws_secret_access_key=x\r\nAWS_SESSION_TOKEN=s\r\n[c]\naws_access_key_id=4", "3", "s"},
		{"[a]\naws_access_key_id=1\naws_secret_access_key=x\n", "", ""},
		{"[b]\naws_access_key_id=1\n", "", ""},
	} {
		if err := os.WriteFile(s.file, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		k, err := s.read()
		if k.id != test.id || k.session != test.session || (err == nil) != (test.id != "") {
			t.Errorf("%q: %q, %v", test.text, k.id, err)
		}
	}
}
