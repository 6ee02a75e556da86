// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	keySize = 32
	idSize  = 8
	// maxSecrets is the maximum number of keys in a key file, counting the current key and its
	// predecessors.
	maxSecrets = 8
	// secretPrefix is the prefix of keys printed by "hawser secret generate".
	secretPrefix = "hawser-secret-1:"
)

// Secret is a key supplied by the operator. Formatting a Secret prints only its ID.
type Secret struct{ key *[keySize]byte }

// ID identifies the key without revealing it.
func (s Secret) ID() string { return hex.EncodeToString(s.id()) }

func (s Secret) id() []byte { return derive(s.key[:], nil, "hawser key id 1", idSize) }

// String returns the key's ID, so that the key never reaches a log.
func (s Secret) String() string { return "key " + s.ID() }

// GoString returns the same text as String.
func (s Secret) GoString() string { return s.String() }

// Secrets are the operator's keys. The first one encrypts, and any of them can decrypt.
type Secrets []Secret

// IDs returns the ids, separated by commas.
func (s Secrets) IDs() string {
	ids := make([]string, len(s))
	for i := range s {
		ids[i] = s[i].ID()
	}
	return strings.Join(ids, ", ")
}

func (s Secrets) find(id []byte) (Secret, bool) {
	for _, secret := range s {
		if bytes.Equal(secret.id(), id) {
			return secret, true
		}
	}
	return Secret{}, false
}

// ParseSecrets parses one key per line: the output of "hawser secret generate", or 32 bytes in
// base64 or hex. It ignores comments and surrounding quotes and spaces. Errors never contain key
// material.
func ParseSecrets(text []byte) (Secrets, error) {
	text, err := config.Decode(text)
	if err != nil {
		return nil, fmt.Errorf("the key %w", err)
	}
	var secrets Secrets
	for line := range strings.Lines(string(text)) {
		line = strings.Trim(config.Clean(line), " \t\r\n\"'")
		if line == "" {
			continue
		}
		key, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("key %d %w", len(secrets)+1, err)
		}
		if secrets = append(secrets, Secret{key}); len(secrets) > maxSecrets {
			return nil, fmt.Errorf("more than %d keys: remove the keys that are no longer in use", maxSecrets)
		}
	}
	if len(secrets) == 0 {
		return nil, errors.New("no key found; generate one with: hawser secret generate")
	}
	return secrets, nil
}

var errNoKey = errors.New("is not a 32-byte key: copy the whole key, or generate one with: hawser secret generate")

func parseKey(line string) (*[keySize]byte, error) {
	encoded, ours := strings.CutPrefix(line, secretPrefix)
	var key []byte
	var err error
	if len(encoded) == hex.EncodedLen(keySize) && !ours {
		key, err = hex.DecodeString(encoded)
	} else {
		encoded = strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(encoded, "="))
		key, err = base64.RawURLEncoding.Strict().DecodeString(encoded)
	}
	if err != nil || len(key) != keySize {
		return nil, errNoKey
	}
	distinct := map[byte]struct{}{}
	for _, b := range key {
		distinct[b] = struct{}{}
	}
	if len(distinct) < keySize/4 {
		return nil, errors.New("repeats the same few bytes: generate a random key with: hawser secret generate")
	}
	return (*[keySize]byte)(key), nil
}

// derive returns a key of size bytes that is unique to info, using HKDF-SHA-256.
func derive(secret, salt []byte, info string, size int) []byte {
	key, err := hkdf.Key(sha256.New, secret, salt, info, size)
	if err != nil {
		panic("hkdf refuses a short key of SHA-256: " + err.Error()) // not possible for these lengths
	}
	return key
}

const (
	// commandTimeout limits the run time of the key command.
	commandTimeout = 30 * time.Second
	maxSecretText  = 4 << 10
	maxStderr      = 300
)

// Source specifies where to get the operator's keys. At most one field may be set.
type Source struct {
	// File is the path of a key file.
	File string
	// Command is a shell command that prints the keys.
	Command string
}

// IsSet reports whether a file or command is configured.
func (s Source) IsSet() bool { return s != Source{} }

// Read returns the keys, or nil if s is not set. Errors never contain key material.
func (s Source) Read(ctx context.Context) (Secrets, error) {
	var text []byte
	var err error
	what := "encryption key file " + s.File
	switch {
	case s.File != "" && s.Command != "":
		return nil, errors.New("encryption key: specify a file or a command, not both")
	case s.File != "":
		if err := config.CheckPath(s.File); err != nil {
			return nil, fmt.Errorf("encryption key file: %w", err)
		}
		text, err = readFile(s.File)
	case s.Command != "":
		what = "encryption key command"
		text, err = run(ctx, s.Command)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	secrets, err := ParseSecrets(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	return secrets, nil
}

func readFile(path string) ([]byte, error) {
	f, err := disk.Open(disk.OS, path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); runtime.GOOS != "windows" && mode&0o006 != 0 {
		return nil, fmt.Errorf("the file is accessible to all users (mode %04o): run chmod 600 on it", mode)
	}
	return readAll(f)
}

func readAll(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxSecretText+1))
	if err == nil && len(text) > maxSecretText {
		err = fmt.Errorf("more than %d bytes, which is too large for a list of keys", maxSecretText)
	}
	return text, err
}

// run runs a shell command and returns its standard output.
func run(ctx context.Context, command string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, commandTimeout, fmt.Errorf("the command printed no key within %v", commandTimeout))
	defer cancel()
	shell, flag := "/bin/sh", "-c"
	if runtime.GOOS == "windows" {
		shell, flag = "cmd.exe", "/C"
	}
	cmd := exec.CommandContext(ctx, shell, flag, command)
	var out, stderr limitedBuffer
	out.max, stderr.max = maxSecretText+1, maxStderr
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &stderr, time.Second
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil && stderr.Len() > 0:
		return nil, fmt.Errorf("%w: %s", err, redactKeys(stderr.String()))
	case err != nil:
		return nil, err
	}
	return readAll(&out)
}

// limitedBuffer keeps the first max bytes written to it and discards the rest.
type limitedBuffer struct {
	bytes.Buffer
	max int
}

// Write implements io.Writer.
func (h *limitedBuffer) Write(b []byte) (int, error) {
	_, _ = h.Buffer.Write(b[:min(len(b), max(0, h.max-h.Len()))])
	return len(b), nil
}

// keyLike matches text in a command's error output that could be a key.
var keyLike = regexp.MustCompile(`[A-Za-z0-9+/_=-]{24,}`)

func redactKeys(stderr string) string {
	return keyLike.ReplaceAllString(strings.Join(strings.Fields(stderr), " "), "...")
}
