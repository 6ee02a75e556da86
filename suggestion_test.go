// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: Suggest leaves plain names unquoted, and adds quotes and "--" where other names need them.
// The tests of the hawser command run such suggestions in a real shell.
func TestSuggest(t *testing.T) {
	for name, want := range map[string]string{
		"crew/a":       `"hawser agent show crew/a --stale"`,
		"--everywhere": `"hawser agent show --stale -- --everywhere"`,
		"x$(touch f)":  `hawser agent show 'x$(touch f)' --stale`,
		"it's":         `hawser agent show 'it'\''s' --stale`,
		"a\u00adb":     `hawser agent show 'a'"$(printf '\302\255')"'b' --stale`,
		"a\nbc\n":      `hawser agent show 'a'"$(printf '\012\142')"'c'"${IFS#??}" --stale`,
	} {
		if got := hawser.Suggest("hawser agent show", []string{name}, "--stale").InText(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// byHand matches a format string that inserts a value into a hawser command.
var byHand = regexp.MustCompile(`(^|[ "(])hawser (%[sqv] -|[a-z]+ ([a-zA-Z-]+ )*(--%s )*%[sqv])`)

// Claim: only Suggest inserts values into a suggested command. Method: the test searches the string
// literals of the product. It flags a command that contains a format verb, and a command that is
// concatenated with a value other than a literal.
func TestSuggest_BuildsEveryCommand(t *testing.T) {
	files, looked := token.NewFileSet(), 0
	check := func(literal ast.Expr, suffix string) {
		if l, ok := literal.(*ast.BasicLit); ok && l.Kind == token.STRING {
			if text, _ := strconv.Unquote(l.Value); byHand.MatchString(text + suffix) {
				t.Errorf("%s: build this command with hawser.Suggest: %s", files.Position(l.Pos()), l.Value)
			}
		}
	}
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "node_modules", "testdata", "bench", "jepsen", "tools"}, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".pb.go"):
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		looked++
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BasicLit:
				check(n, "")
			case *ast.BinaryExpr:
				left := n.X
				if sum, ok := left.(*ast.BinaryExpr); ok {
					left = sum.Y
				}
				if _, isLiteral := n.Y.(*ast.BasicLit); n.Op == token.ADD && !isLiteral {
					check(left, "%s")
				}
			}
			return true
		})
		return nil
	})
	if err != nil || looked < 500 {
		t.Fatalf("%d files: %v", looked, err)
	}
}
