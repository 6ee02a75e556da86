// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package contexts stores a user's named clusters, with their addresses and credential files. The
// command line, the Go client and the Python and TypeScript packages read the same file.
//
// A context supplies values for the environment variables that these clients read. For example,
//
//	{"use": "prod", "contexts": {"prod": {"endpoints": "a:7420,b:7420", "token_file": "/home/a/token"}}}
//
// sets HAWSER_ENDPOINTS and HAWSER_TOKEN_FILE. The file never contains tokens.
package contexts

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/strictjson"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

// Variable is the environment variable that selects a context.
const Variable = "HAWSER_CONTEXT"

// Keys lists the settings that a context can contain.
var Keys = []string{"endpoints", "url", "cluster", "namespace", "tls_ca", "tls_client_cert", "tls_client_key", "token_file"}

// File is the parsed contexts file.
type File struct {
	// Use names the default context, which applies if nothing else selects a cluster.
	Use      string                       `json:"use,omitempty"`
	Contexts map[string]map[string]string `json:"contexts"`
}

// maxFile is the maximum size of the file in bytes.
const maxFile = 1 << 20

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// CheckName returns an error if name is not a valid context name.
func CheckName(name string) error {
	if !nameForm.MatchString(name) {
		return fmt.Errorf("context %q: must be 1 to 63 letters, digits, dots, dashes and underscores, and begin with a letter or digit", name)
	}
	return nil
}

// Path returns the location of the user's contexts file, or "" if the environment does not
// determine one.
func Path(getenv func(string) string) string {
	dir := getenv("XDG_CONFIG_HOME")
	if dir == "" && runtime.GOOS == "windows" {
		dir = getenv("APPDATA")
	}
	if home := getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "hawser", "contexts.json")
}

// Read reads a contexts file. A missing file counts as empty.
func Read(path string) (File, error) {
	f := File{Contexts: map[string]map[string]string{}}
	if path == "" {
		return f, nil
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, nil
	case err != nil:
		return f, fmt.Errorf("contexts: %w", err)
	case info.Size() > maxFile:
		return f, fmt.Errorf("contexts: %s is larger than %d bytes", path, maxFile)
	case runtime.GOOS != "windows" && info.Mode().Perm()&0o022 != 0:
		return f, fmt.Errorf("contexts: %s is writable by other users, who could redirect you to another cluster; run chmod 0600 on the file", path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return f, fmt.Errorf("contexts: %w", err)
	}
	if _, err := strictjson.Decode(text, &f, strictjson.IgnoreUnknown); err != nil {
		return f, fmt.Errorf("contexts: %s: %w", path, err)
	}
	if f.Contexts == nil {
		f.Contexts = map[string]map[string]string{}
	}
	return f, nil
}

// Write replaces the file, which only its owner can read.
func (f File) Write(path string) error {
	if path == "" {
		return errors.New("contexts: cannot locate the file, because neither XDG_CONFIG_HOME nor HOME is set")
	}
	text, err := json.MarshalIndent(f, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = atomicfile.WriteFile(path, append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("contexts: %w", err)
	}
	return nil
}

// Environment returns a getenv function that includes a context's settings. A context selected by
// name or by [Variable] overrides the environment. The default context only fills in unset
// variables, and only if neither the caller (hasEndpoints) nor the environment specifies a cluster
// address. This prevents sending a token to the wrong cluster.
func Environment(getenv func(string) string, name string, hasEndpoints bool) (func(string) string, error) {
	if name == "" {
		name = config.Text(getenv(Variable))
	}
	isNamed := name != ""
	if !isNamed && (hasEndpoints || config.Text(getenv("HAWSER_ENDPOINTS")) != "" || config.Text(getenv("HAWSER_URL")) != "") {
		return getenv, nil
	}
	path := Path(getenv)
	f, err := Read(path)
	if err != nil {
		return nil, err
	}
	if !isNamed {
		name = f.Use
	}
	context, found := f.Contexts[name]
	if !found && name != "" {
		return nil, fmt.Errorf("context %q not found in %s; \"hawser context list\" shows the contexts", name, path)
	}
	return func(variable string) string {
		key, isOurs := strings.CutPrefix(variable, "HAWSER_")
		value := ""
		if isOurs {
			value = context[strings.ToLower(key)]
		}
		if isNamed && variable == "HAWSER_TOKEN" && context["token_file"] != "" {
			return "" // hide HAWSER_TOKEN, which would otherwise override the context's token file
		}
		if own := getenv(variable); config.Text(own) != "" && (!isNamed || value == "") {
			return own
		}
		return value
	}, nil
}

// Names returns the sorted context names.
func (f File) Names() []string {
	names := make([]string, 0, len(f.Contexts))
	for name := range f.Contexts {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
