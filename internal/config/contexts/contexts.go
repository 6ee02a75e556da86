// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package contexts stores the clusters that a person works with, by name: their addresses and the
// files with the credentials. The command line, the Go client and the packages for Python and
// TypeScript read the same file.
//
// A context is a set of the variables that all of them take from the environment:
//
//	{"use": "prod", "contexts": {"prod": {"endpoints": "a:7420,b:7420", "token_file": "/home/a/token"}}}
//
// stands for HAWSER_ENDPOINTS and HAWSER_TOKEN_FILE. Tokens themselves are never in the file.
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

// Variable names the context to use.
const Variable = "HAWSER_CONTEXT"

// Keys are what a context may say.
var Keys = []string{"endpoints", "url", "cluster", "namespace", "tls_ca", "tls_client_cert", "tls_client_key", "token_file"}

// File is the content of the file.
type File struct {
	// Use names the context that is used where nothing else says which cluster is meant.
	Use      string                       `json:"use,omitempty"`
	Contexts map[string]map[string]string `json:"contexts"`
}

// maxFile is far more than anybody has clusters.
const maxFile = 1 << 20

var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// CheckName refuses a name that a context cannot have.
func CheckName(name string) error {
	if !nameForm.MatchString(name) {
		return fmt.Errorf("context %q: must be 1 to 63 letters, digits, dots, dashes and underscores, and begin with a letter or digit", name)
	}
	return nil
}

// Path returns where the file of the person is whose environment this is, "" if that does not
// tell.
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

// Read reads a file. One that is not there is empty.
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
		return f, fmt.Errorf("contexts: %s has more than %d bytes", path, maxFile)
	case runtime.GOOS != "windows" && info.Mode().Perm()&0o022 != 0:
		return f, fmt.Errorf("contexts: others than its owner can write to %s, and could lead you to another cluster; chmod 0600 it", path)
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
		return errors.New("contexts: neither XDG_CONFIG_HOME nor HOME says where to keep them")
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

// Environment returns getenv with what a context says. One that is named, by name or by the
// environment, comes before the variables. The one in use comes after them, and only if
// neither isPlaced nor a variable says where the cluster is: a token never goes to a cluster
// that it was not meant for.
func Environment(getenv func(string) string, name string, isPlaced bool) (func(string) string, error) {
	if name == "" {
		name = config.Text(getenv(Variable))
	}
	isNamed := name != ""
	if !isNamed && (isPlaced || config.Text(getenv("HAWSER_ENDPOINTS")) != "" || config.Text(getenv("HAWSER_URL")) != "") {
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
		return nil, fmt.Errorf("context %q: %s has none of that name; \"hawser context list\" shows them", name, path)
	}
	return func(variable string) string {
		key, isOurs := strings.CutPrefix(variable, "HAWSER_")
		said := ""
		if isOurs {
			said = context[strings.ToLower(key)]
		}
		if isNamed && variable == "HAWSER_TOKEN" && context["token_file"] != "" {
			return "" // which would win over the file
		}
		if own := getenv(variable); config.Text(own) != "" && (!isNamed || said == "") {
			return own
		}
		return said
	}, nil
}

// Names returns the names in their order.
func (f File) Names() []string {
	names := make([]string, 0, len(f.Contexts))
	for name := range f.Contexts {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
