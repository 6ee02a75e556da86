// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/examples/internal/build"
	"github.com/hawserdb/hawser/hawsertest"
)

var write = flag.Bool("page.write", false, "write README.md anew")

// The programs in the order of the page, with what each says at its end.
var order = []struct{ name, function, title, says string }{
	{"state", "state", "State and recovery", "version 3: 1 good ideas"},
	{"active-passive", "activePassive", "Active and passive", "page 10 read by process"},
	{"all-active", "allActive", "All active", "asked 10.0.0.7:8080"},
	{"messages", "messages", "Messages", "a hawser is a heavy rope"},
	{"two-phase", "twoPhase", "Two-phase commit", "the transfer is COMMITTED"},
	{"calls", "calls", "Breaker and retries", "200 OK after 3 attempts; breaker closed"},
	{"health", "healthy", "Health", "healthy: true"},
	{"anomalies", "anomalies", "Anomalies", "odd: true because latency_ms is 4000"},
	{"recovery", "recovered", "Recovery", "page 10 read by process"},
}

// Claim: each program does what it says, and another process goes on with the next page
// when the one that reads is killed.
func TestPrograms(t *testing.T) {
	if len(order) != len(programs) {
		t.Errorf("%d programs are tested, there are %d", len(order), len(programs))
	}
	program := build.Program(t, ".")
	for _, p := range order {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			cluster := hawsertest.StartCluster(t, 1) // of its own: two programs share an agent
			out := &said{kills: p.name == "recovery"}
			try(t, program, p.name, cluster.Endpoint(0), out)
			if !strings.Contains(out.text.String(), p.says) {
				t.Errorf("it says:\n%s", out.text.String())
			}
			if out.kills {
				t.Error("no reading process was killed")
			}
			try(t, program, p.name, cluster.Endpoint(0), io.Discard) // they can be tried again
		})
	}
}

func try(t *testing.T, program, name, endpoint string, out io.Writer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, name)
	cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+endpoint)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = out, &log
	if err := cmd.Run(); err != nil {
		t.Errorf("%v\n%s", err, log.String())
	}
}

// said is what a program says. If asked to, it kills the process that has read page 3.
type said struct {
	text  bytes.Buffer
	kills bool
}

var thirdPage = regexp.MustCompile(`page 3 read by process (\d+)\n`)

func (s *said) Write(b []byte) (int, error) {
	_, _ = s.text.Write(b)
	if m := thirdPage.FindSubmatch(s.text.Bytes()); m != nil && s.kills {
		s.kills = false
		pid, err := strconv.Atoi(string(m[1]))
		if err != nil {
			return 0, err
		}
		return len(b), syscall.Kill(pid, syscall.SIGKILL)
	}
	return len(b), nil
}

// Claim: README.md has the programs as they are, each of at most 30 lines.
func TestPage(t *testing.T) {
	const file = "README.md"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(page), "\n## ")
	want := head + "\n"
	for _, p := range order {
		want += fmt.Sprintf("## %s\n\n%s\n", p.title, section(t, p.function))
	}
	want = strings.TrimSuffix(want, "\n")
	if *write {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is not what the programs are: go test ./examples/short -run TestPage -args -page.write", file)
	}
}

// section returns what a function is for, and its text.
func section(t *testing.T, name string) string {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		files := token.NewFileSet()
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.ParseFile(files, path, text, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Name.Name != name {
				continue
			}
			begin, end := files.Position(f.Pos()), files.Position(f.End())
			if lines := end.Line - begin.Line + 1; lines > 30 {
				t.Errorf("%s has %d lines", name, lines)
			}
			about := strings.Join(strings.Fields(f.Doc.Text()), " ")
			return fmt.Sprintf("%s\n\n```go\n%s\n```\n", about, text[begin.Offset:end.Offset])
		}
	}
	t.Fatalf("there is no function %s", name)
	return ""
}
