// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Claim: all common key formats parse, and keys are never printed.
func TestParseSecrets_FormsAndErrors(t *testing.T) {
	const encoded = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"
	for _, text := range []string{firstKey + "\n", "\ufeff" + encoded + "=\r\n", encoded, "'" + encoded + "' \r\n", ` "` + firstKey + `"`, inUTF16(firstKey), "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"} {
		s := secrets(t, text)
		if s[0].ID() != secrets(t, firstKey)[0].ID() {
			t.Errorf("%q is another key", text)
		}
		for _, printed := range []string{fmt.Sprint(s), fmt.Sprintf("%v %+v %#v %s", s, s, s[0], s[0])} {
			if strings.Contains(printed, encoded[:10]) || strings.Contains(printed, "1 2 3 4") || strings.Contains(printed, "0x1, 0x2") {
				t.Errorf("a key was printed: %s", printed)
			}
		}
	}
	for _, text := range []string{"", "\n", "password", encoded[:40], firstKey[:50], strings.Repeat("A", 43), strings.Repeat(encoded+"\n", 9)} {
		_, err := ParseSecrets([]byte(text))
		if err == nil || len(text) > 1 && strings.Contains(err.Error(), strings.TrimSpace(text)) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// inUTF16 encodes ASCII text the way Windows shells write files.
func inUTF16(text string) string {
	encoded := "\xff\xfe"
	for _, c := range []byte(text) {
		encoded += string([]byte{c, 0})
	}
	return encoded
}

// Claim: keys can come from a command, and its errors are reported with possible keys redacted.
func TestSource_Command(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the commands are those of a POSIX shell")
	}
	s, err := Source{Command: "echo " + firstKey}.Read(t.Context())
	if err != nil || s[0].ID() != secrets(t, firstKey)[0].ID() {
		t.Fatalf("%v, %v", s, err)
	}
	_, err = Source{Command: "echo no credentials for " + firstKey + " >&2; exit 3"}.Read(t.Context())
	if err == nil || !strings.Contains(err.Error(), "exit status 3: no credentials") || strings.Contains(err.Error(), firstKey[16:]) {
		t.Fatalf("error %v", err)
	}
	if _, err := (Source{Command: "head -c 100000 /dev/zero"}).Read(t.Context()); err == nil {
		t.Fatal("a flood is taken for a key")
	}
}

// Claim: a world-readable key file is rejected.
func TestSource_WorldReadableFile(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no such modes")
	}
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(firstKey), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (Source{File: path}).Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o644); err != nil { //nolint:gosec // the test needs a key file that other users can read
		t.Fatal(err)
	}
	if _, err := (Source{File: path}).Read(t.Context()); err == nil || !strings.Contains(err.Error(), "chmod 600") {
		t.Fatalf("error %v", err)
	}
}

// Claim: keys load with the secret that encrypted them, from the copy if the main file is damaged.
// Without the secret, the error names the required key.
func TestLoad_NeedsTheRightSecret(t *testing.T) {
	dir := t.TempDir()
	first, second := secrets(t, firstKey), secrets(t, secondKey)
	if k, err := Load(disk.OS, dir, first); k != nil || err != nil {
		t.Fatalf("%v, %v", k, err)
	}
	if _, err := Create(disk.OS, dir, first, false); err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []Secrets{nil, second} {
		if _, err := Load(disk.OS, dir, wrong); !errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), first[0].ID()) {
			t.Fatalf("error %v", err)
		}
	}
	if _, err := Load(disk.OS, dir, second); !strings.Contains(err.Error(), "add the missing key") {
		t.Errorf("the error does not say what to do: %v", err)
	}
	k, err := Load(disk.OS, dir, append(second, first...))
	if err != nil {
		t.Fatal(err)
	}
	if changed, err := k.Use(append(second, first...)); !changed || err != nil {
		t.Fatalf("%v, %v", changed, err)
	}
	if _, err := Load(disk.OS, dir, first); !errors.Is(err, ErrLocked) {
		t.Fatalf("the old key still opens: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, keysFile), []byte("lost"), 0o600); err != nil {
		t.Fatal(err)
	}
	if k, err = Load(disk.OS, dir, second); err != nil || len(k.ring.Keys) != 2 {
		t.Fatalf("%v", err)
	}
}
