// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/contexts"
)

// Keys of cli.App.Metadata. They store an error from loading the connection context, the token from
// the environment, and the token from stdin, which can be read only once.
const (
	MetadataContextError = "context error"
	MetadataEnvToken     = "environment token"
	metadataStdinToken   = "stdin token"
)

// maxTokenLine limits the length of a token line on stdin.
const maxTokenLine = 16 << 10

// maxCommentLines limits the comment lines before a token on stdin.
const maxCommentLines = 100

// Credentials holds a token or the path of a token file. Tokens are never passed as arguments, which
// other users of the machine can read.
type Credentials struct{ token, file string }

// ReadCredentials returns the credentials from --token-file, stdin or the environment.
func ReadCredentials(c *cli.Context) (Credentials, error) {
	if err, ok := c.App.Metadata[MetadataContextError].(error); ok {
		return Credentials{}, UsageError(err.Error())
	}
	file := c.String(FlagTokenFile)
	if file != "-" {
		if token, _ := c.App.Metadata[MetadataEnvToken].(string); token != "" {
			return Credentials{token: config.Clean(token)}, nil
		}
		return Credentials{file: config.ExpandHome(file)}, nil
	}
	token, _ := c.App.Metadata[metadataStdinToken].(string)
	if token == "" {
		stdin := config.NewDecoder(byteByByte{c.App.Reader})
		line, err := readLine(stdin)
		for n := 0; n < maxCommentLines && err == nil && config.Clean(line) == "" && strings.ContainsAny(line, "#;"); n++ {
			line, err = readLine(stdin)
		}
		if token = config.Clean(line); token == "" {
			return Credentials{}, UsageErrorf("--%s -: no token in the first line of stdin (%v)", FlagTokenFile, err)
		}
		if c.App.Metadata == nil {
			c.App.Metadata = map[string]any{}
		}
		c.App.Metadata[metadataStdinToken] = token
	}
	return Credentials{token: token}, nil
}

// byteByByte keeps a decoder from reading ahead, because the rest of the input may be a state.
type byteByByte struct{ io.Reader }

// Read implements io.Reader.
func (r byteByByte) Read(b []byte) (int, error) { return r.Reader.Read(b[:min(len(b), 1)]) }

// readLine reads one line without reading ahead.
func readLine(r io.Reader) (string, error) {
	var line strings.Builder
	one := make([]byte, 1)
	for line.Len() < maxTokenLine {
		if _, err := io.ReadFull(r, one); err != nil || one[0] == '\n' {
			return line.String(), err
		}
		line.WriteByte(one[0])
	}
	return "", io.ErrShortBuffer
}

// Token returns the token, from its file if necessary, or "" if there is none.
func (p Credentials) Token() (string, error) {
	text := p.token
	if text == "" && p.file != "" {
		if err := config.CheckPath(p.file); err != nil {
			return "", err
		}
		f, err := os.Open(p.file)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
		data, err := io.ReadAll(io.LimitReader(f, maxTokenLine))
		if err != nil {
			return "", err
		}
		text = string(data)
	}
	token, err := config.Token(text)
	if err != nil {
		return "", UsageErrorf("the token %v", err)
	}
	return token, nil
}

// Environ returns the environment entries that pass the credentials to a child command.
func (p Credentials) Environ() []string {
	file := p.file
	if path, err := filepath.Abs(file); err == nil && file != "" {
		file = path
	}
	return []string{"HAWSER_TOKEN=" + p.token, "HAWSER_TOKEN_FILE=" + file, contexts.Variable + "="}
}
