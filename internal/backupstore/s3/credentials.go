// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"

	"github.com/hawserdb/hawser/internal/config"
)

// maxCredentialsFile is the max size of a credentials file, in bytes.
const maxCredentialsFile = 4 << 20

var (
	sectionLine = regexp.MustCompile(`^\[\s*(?:profile\s+)?([^\]]*)\]`)
	settingLine = regexp.MustCompile(`^(\w+)\s*[=:](.*)`)
)

// keys holds AWS credentials.
type keys struct{ id, secret, session string }

// String hides the credentials from logs.
func (keys) String() string { return "(credentials)" }

// GoString returns the same text as String.
func (k keys) GoString() string { return k.String() }

// keySource holds static credentials or names an AWS credentials file. The file is read each time,
// so that new keys take effect without a restart.
type keySource struct {
	static        *keys // a pointer, so that fmt does not print the values
	file, profile string
}

// read returns the credentials. Errors never quote the file's contents.
func (s keySource) read() (keys, error) {
	if s.static != nil {
		return *s.static, s.static.check()
	}
	if err := config.CheckPath(s.file); err != nil {
		return keys{}, fmt.Errorf("credentials file: %w", err)
	}
	f, err := os.Open(config.ExpandHome(s.file))
	if err != nil {
		return keys{}, fmt.Errorf("no credentials for the bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, provide a credentials file, or add auth=aws to the address for a cloud role: %w", err)
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxCredentialsFile+1))
	if err != nil {
		return keys{}, fmt.Errorf("credentials file: %w", err)
	}
	if len(text) > maxCredentialsFile {
		return keys{}, fmt.Errorf("credentials file %s is larger than %d bytes", s.file, maxCredentialsFile)
	}
	if text, err = config.Decode(text); err != nil {
		return keys{}, fmt.Errorf("credentials file %s %w", s.file, err)
	}
	found := parseCredentials(text, s.profile)
	if found.id == "" || found.secret == "" {
		return keys{}, fmt.Errorf("credentials file %s: section [%s] must set aws_access_key_id and aws_secret_access_key", s.file, s.profile)
	}
	return found, found.check()
}

// parseCredentials returns the keys of a profile in the text of a credentials file.
func parseCredentials(text []byte, profile string) keys {
	var found keys
	section := ""
	for line := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\r' || r == '\n' }) {
		line = strings.TrimFunc(line, func(r rune) bool { return r == '\ufeff' || unicode.IsSpace(r) })
		if match := sectionLine.FindStringSubmatch(line); match != nil {
			section = config.Clean(match[1])
		}
		match := settingLine.FindStringSubmatch(line)
		if match == nil || section != profile {
			continue
		}
		switch value := cleanKey(match[2]); strings.ToLower(match[1]) {
		case "aws_access_key_id":
			found.id = value
		case "aws_secret_access_key":
			found.secret = value
		case "aws_session_token":
			found.session = value
		}
	}
	return found
}

// cleanKey is [config.Clean], except that a single word that begins with # or ; is a value and not a
// comment: some storage servers accept any password as a key.
func cleanKey(text string) string {
	word := ""
	if words := strings.Fields(text); len(words) == 1 && strings.ContainsAny(words[0][:1], "#;") {
		word = words[0]
	}
	return cmp.Or(word, config.Clean(text))
}

// check returns an error if a key cannot be part of a request.
func (k keys) check() error {
	if err := cmp.Or(config.CheckEncoding(k.id), config.CheckEncoding(k.secret), config.CheckEncoding(k.session)); err != nil {
		return fmt.Errorf("an access key for the bucket %w", err)
	}
	if strings.ContainsFunc(k.id+k.secret+k.session, unicode.IsControl) {
		return errors.New("an access key for the bucket contains a line break or a control character; provide only the key")
	}
	return nil
}
