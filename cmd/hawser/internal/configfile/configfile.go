// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package configfile parses a flat YAML file with one "NAME: VALUE" per line, in any encoding that
// editors write. It does not interpret names or values.
package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hawserdb/hawser/internal/config"
)

// maxBytes is the max size of a configuration file. A file with every setting and its comments is
// far smaller.
const maxBytes = 64 << 10

// Setting is one entry of a file.
type Setting struct {
	Name string
	// Values holds a single value, the items of a list, or nothing if the value is empty. Each is
	// the literal text, without quotes.
	Values []string
	IsList bool
	Line   int // line number, starting at 1
}

// LineError is an error in one line of a file. Its text never contains the value of a setting.
type LineError struct {
	Line int // line number, starting at 1, or 0 if unknown
	Text string
}

// Error implements error.
func (f LineError) Error() string {
	if f.Line == 0 {
		return f.Text
	}
	return fmt.Sprintf("line %d: %s", f.Line, f.Text)
}

// Read returns the settings of a file in order, and all its errors. It returns the valid settings
// even if others have errors.
func Read(path string) ([]Setting, []error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, []error{err}
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if err != nil {
		return nil, []error{err}
	}
	if len(text) > maxBytes {
		return nil, []error{LineError{Text: fmt.Sprintf("is too large for a configuration file (more than %d bytes)", maxBytes)}}
	}
	return parse(text)
}

func parse(text []byte) ([]Setting, []error) {
	text, err := config.Decode(text)
	if err != nil {
		return nil, []error{LineError{Text: err.Error()}}
	}
	text = withoutTabs(text)
	nodes, err := decode(text)
	if err == nil {
		return settings(nodes)
	}
	// The YAML library stops at the first error and reports its line imprecisely. Parsing each
	// entry separately finds every error.
	nodes = nil
	var errs []error
	for line, entry := range entries(text) {
		found, err := decode(entry)
		if err != nil {
			errs = append(errs, LineError{line, err.Error()})
			continue
		}
		for _, n := range found {
			n.Line += line - 1
		}
		nodes = append(nodes, found...)
	}
	if len(errs) == 0 {
		errs = []error{LineError{Text: err.Error()}}
	}
	all, others := settings(nodes)
	return all, append(errs, others...)
}

// decode returns the nodes of a document as alternating names and values.
func decode(text []byte) ([]*yaml.Node, error) {
	var document yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	err := decoder.Decode(&document)
	if errors.Is(err, io.EOF) {
		return nil, nil // the document is empty or has only comments
	}
	if err == nil {
		if err = decoder.Decode(new(yaml.Node)); err == nil {
			return nil, errors.New("found a second YAML document (---); the file must contain only one")
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s; put a value with special characters in single quotes", yamlPrefix.ReplaceAllString(err.Error(), ""))
	}
	root := document.Content[0]
	switch {
	case isEmpty(root):
		return nil, nil
	case root.Kind != yaml.MappingNode:
		return nil, errors.New("expected NAME: VALUE, with a space after the colon")
	}
	return root.Content, nil
}

var yamlPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// entries yields each top-level entry, including its continuation lines, with its line number.
func entries(text []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		begin, entry := 1, []byte(nil)
		line := 0
		for next := range bytes.Lines(text) {
			line++
			if len(entry) > 0 && !bytes.ContainsAny(next[:1], " -#]}\r\n") {
				if !yield(begin, entry) {
					return
				}
				entry = nil
			}
			if len(entry) == 0 {
				begin = line
			}
			entry = append(entry, next...)
		}
		if len(entry) > 0 {
			yield(begin, entry)
		}
	}
}

// settings converts YAML nodes, which alternate between names and values, to settings.
func settings(nodes []*yaml.Node) (all []Setting, errs []error) {
	lines := map[string]int{}
	for i := 0; i+1 < len(nodes); i += 2 {
		key, value := nodes[i], nodes[i+1]
		name := strings.TrimSpace(key.Value)
		if name == "" {
			errs = append(errs, LineError{key.Line, "missing name before the colon"})
			continue
		}
		if first := lines[name]; first != 0 {
			errs = append(errs, LineError{key.Line, fmt.Sprintf("%s is already set on line %d; write several values as a list: [A, B]", name, first)})
			continue
		}
		lines[name] = key.Line
		values, ok := valuesOf(value)
		if !ok {
			errs = append(errs, LineError{key.Line, fmt.Sprintf("%s must be a plain value or a list of plain values", name)})
			continue
		}
		all = append(all, Setting{Name: name, Values: values, IsList: value.Kind == yaml.SequenceNode, Line: key.Line})
	}
	return all, errs
}

func valuesOf(node *yaml.Node) (values []string, ok bool) {
	nodes := []*yaml.Node{node}
	if node.Kind == yaml.SequenceNode {
		nodes = node.Content
	}
	for _, n := range nodes {
		if n.Kind != yaml.ScalarNode {
			return nil, false
		}
		if !isEmpty(n) {
			values = append(values, n.Value)
		}
	}
	return values, true
}

func isEmpty(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && (n.Tag == "!!null" || strings.TrimSpace(n.Value) == "")
}

// withoutTabs replaces tabs in indentation with spaces, because YAML rejects them there.
func withoutTabs(text []byte) []byte {
	lines := bytes.SplitAfter(text, []byte("\n"))
	for i, line := range lines {
		rest := bytes.TrimLeft(line, " \t-")
		indent := line[:len(line)-len(rest)]
		lines[i] = append(bytes.ReplaceAll(indent, []byte("\t"), []byte("  ")), rest...)
	}
	return bytes.Join(lines, nil)
}
