// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/doctorcmd"
	"github.com/hawserdb/hawser/internal/testutil"
)

var writeReference = flag.Bool("reference.write", false, "write the generated parts of docs/cli.md, docs/reference/roles.md and docs/alerts.md")

// Claim: docs/cli.md lists every error code and the help of every command.
func TestReference_CommandLine(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Parallel()
	var list, texts strings.Builder
	global := ""
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		path := strings.Fields(leaf.HelpName)[1:]
		help := command(t, nil, append([]string{"help"}, path...)...).Stdout
		help, flags, _ := strings.Cut(help, "\n"+cmdutil.GlobalCategory+":\n")
		if len(flags) > len(global) { // keep the longest list, because the help of offline commands omits some global flags
			global = flags
		}
		fmt.Fprintf(&list, "| [%s](#%s) | %s |\n", leaf.HelpName, strings.ReplaceAll(leaf.HelpName, " ", "-"), leaf.Usage)
		fmt.Fprintf(&texts, "\n## %s\n\n```\n%s\n```\n", leaf.HelpName, strings.TrimSpace(help))
	}
	compareReference(t, "../../docs/cli.md", errorTable(t)+"\n## Commands\n\n| command | |\n|---|---|\n"+list.String()+
		"\n## Global flags\n\nCommands that talk to a cluster take these, too.\n\n```\n"+strings.TrimRight(global, "\n")+"\n```\n"+texts.String())
}

// errorTable returns a table of all error codes, with their comments from errors.go.
func errorTable(t *testing.T) string {
	t.Helper()
	comments := codeComments(t)
	table := "| error | what happened, what to do | retry | exit code |\n|---|---|---|---|\n"
	for i, code := range hawser.Codes() {
		name, about, found := strings.Cut(comments[i+1], " is ")
		if !found || !strings.HasPrefix(name, "Code") {
			t.Fatalf("the comment of code %d does not begin with its name and \"is\": %q", code, comments[i+1])
		}
		table += fmt.Sprintf("| `Err%s` | **%s**: %s | %s | %d |\n", strings.TrimPrefix(name, "Code"), code, about, code.Retry(), cmdutil.ExitCode(&hawser.Error{Code: code}))
	}
	return table
}

// Claim: docs/alerts.md has a runbook for every condition and every finding of the doctor.
func TestReference_Runbooks(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	for _, k := range slices.Concat(cluster.Conditions(), doctorcmd.ProblemKinds, doctorcmd.HintKinds) {
		fmt.Fprintf(&text, "### %s\n\n%s %s\n\n```sh\n%s\n```\n\n[More](%s)\n\n", k.Name, k.Help, k.Follows, k.Do, k.More)
	}
	compareReference(t, "../../docs/alerts.md", strings.TrimSuffix(text.String(), "\n"))
}

// codeComments returns the comments of the codes in errors.go, in their order.
func codeComments(t *testing.T) (comments []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../errors.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		group, ok := decl.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST || !strings.HasPrefix(group.Doc.Text(), "The codes.") {
			continue
		}
		for _, spec := range group.Specs {
			if value, ok := spec.(*ast.ValueSpec); ok {
				comments = append(comments, strings.Join(strings.Fields(value.Doc.Text()), " "))
			}
		}
	}
	if len(comments) <= len(hawser.Codes()) {
		t.Fatalf("errors.go has %d codes with comments, of %d", len(comments), len(hawser.Codes()))
	}
	return comments
}

// compareReference compares or rewrites the generated part at the end of a page.
func compareReference(t *testing.T, file, want string) {
	t.Helper()
	const mark = "<!-- Generated from here on: make reference -->\n\n"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	head, got, found := strings.Cut(string(page), mark)
	if *writeReference {
		if err := os.WriteFile(file, []byte(head+mark+want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if !found || got != want {
		t.Errorf("%s is not what the program says: run \"make reference\" and commit the page", file)
	}
}
