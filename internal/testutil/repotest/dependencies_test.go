// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

const (
	module = "github.com/hawserdb/hawser"
	root   = "../../.." // the folder of the module
)

// arrows lists the import rules: a package and its subpackages must not depend, even indirectly, on
// any package with a forbidden prefix.
var arrows = []struct {
	name      string // the package's path relative to the module; "" means only the root package
	forbidden []string
	except    []string // the prefixes of packages below name that are exempt
}{
	{name: "", forbidden: ours("")},
	{name: "txn", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "internal"), servers...)},
	{name: "snapshot", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "txn", "internal/storage/engine", "internal/rpc/wire"), servers...)},
	{name: "internal", except: ours("internal/app", "internal/testutil"), forbidden: ours("client", "cluster", "fsm", "gateway", "gossip", "internal/app")},
	{name: "internal/app", forbidden: ours("cluster", "cmd", "gateway", "gossip")},
	{name: "internal/auth", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal/storage/engine", "internal/rpc/wire"), servers...)},
	{name: "internal/codec/zframe", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal/codec/delta", "internal/storage/engine", "internal/codec/record", "internal/rpc/wire"), servers...)},
	{name: "client/internal/diff", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal"), servers...)},
	{name: "internal/codec/delta", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal/storage/engine", "internal/codec/record", "internal/rpc/wire"), servers...)},
	{name: "internal/codec/record", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal/storage/engine", "internal/rpc/wire"), servers...)},
	{name: "internal/storage/engine", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal/rpc/wire", "internal/codec/record"), "github.com/hashicorp", "google.golang.org/grpc")},
	{name: "internal/rpc/wire", forbidden: append(ours("client", "cluster", "fsm", "gossip", "snapshot", "internal/storage/engine"), "github.com/hashicorp", "github.com/cockroachdb")},
	{name: "internal/rpc/mux", forbidden: append(ours("client", "cluster", "fsm", "gossip", "snapshot", "internal/storage/engine"), "github.com/hashicorp", "github.com/cockroachdb")},
	{name: "gossip", forbidden: append(ours("api", "client", "cluster", "fsm", "snapshot", "txn", "internal/storage/engine", "internal/codec/record", "internal/rpc/wire"), "github.com/hashicorp/raft", "github.com/cockroachdb", "google.golang.org/grpc")},
	{name: "fsm", forbidden: append(ours("api", "client", "cluster", "gossip", "internal/rpc/wire", "cluster/peer/peerpb"), "github.com/hashicorp", "google.golang.org/grpc")},
	{name: "fsm/cut", forbidden: above("fsm/cut")},
	{name: "fsm/twophase", forbidden: above("fsm/twophase")},
	{name: "fsm/history", forbidden: above("fsm/history")},
	{name: "fsm/txnlog", forbidden: above("fsm/txnlog")},
	{name: "fsm/step", forbidden: above("fsm/step")},
	{name: "fsm/alert", forbidden: above("fsm/alert")},
	{name: "fsm/tag", forbidden: above("fsm/tag")},
	{name: "fsm/stream", forbidden: above("fsm/stream")},
	{name: "fsm/queue", forbidden: above("fsm/queue", "fsm/effect")},
	{name: "fsm/effect", forbidden: above("fsm/effect", "fsm/inbox")},
	{name: "fsm/inbox", forbidden: above("fsm/inbox")},
	{name: "fsm/claim", forbidden: above("fsm/claim", "snapshot")},
	{name: "fsm/access", forbidden: above("fsm/access", "snapshot")},
	{name: "fsm/metric", forbidden: above("fsm/metric", "snapshot")},
	{name: "fsm/quota", forbidden: above("fsm/quota", "snapshot")},
	{name: "fsm/audit", forbidden: above("fsm/audit", "snapshot")},
	{name: "fsm/table", forbidden: above("fsm/table", "snapshot")},
	{name: "client", forbidden: append(ours("cluster", "fsm", "gossip", "snapshot", "internal/storage/engine", "cluster/peer/peerpb", "internal/halt"),
		"github.com/hashicorp", "github.com/cockroachdb", "go.etcd.io", "github.com/urfave", "github.com/prometheus")},
	{name: "gateway", forbidden: append(ours("cluster", "fsm", "gossip", "snapshot", "internal/storage/engine", "cluster/peer/peerpb", "internal/halt", "cmd", "hawsertest"),
		"github.com/hashicorp", "github.com/cockroachdb", "go.etcd.io", "github.com/urfave", "github.com/prometheus")},
	{name: "internal/app/jsonview", forbidden: append(ours("cluster", "fsm", "gateway", "snapshot", "cmd"), "github.com/urfave")},
	{name: "gateway/console", forbidden: append(ours("api", "client", "cluster", "fsm", "gateway", "internal"), servers...)},
	{name: "cluster", forbidden: append(ours("client", "gateway", "cmd", "hawsertest", "jepsen", "internal/app"), "github.com/urfave", "github.com/aws")},
	{name: "cluster/datadir", forbidden: append(ours("api", "client", "cluster", "fsm", "gossip", "snapshot", "txn", "internal/rpc"), "github.com/hashicorp", "google.golang.org/grpc")},
	{name: "cluster/scrub", forbidden: append(ours("client", "gossip", "cluster/service", "cluster/consensus", "cluster/membership", "cluster/datadir"), "github.com/hashicorp")},
	{name: "cluster/leader", except: ours("cluster/leader/"), forbidden: append(ours("api", "client", "cluster", "gossip", "internal/rpc/wire", "cluster/peer/peerpb"), "github.com/hashicorp", "google.golang.org/grpc")},
	{name: "cluster/leader/gc", forbidden: append(ours("api", "client", "gossip", "internal/rpc/wire", "cluster/peer/peerpb"), "github.com/hashicorp", "google.golang.org/grpc")},
	{name: "cluster/authz", forbidden: ours("client", "gossip", "cluster/service", "cluster/peer", "cluster/consensus")},
	{name: "cluster/catchup", forbidden: ours("client", "gossip", "cluster/service", "cluster/membership", "cluster/datadir", "cluster/leader/gc", "cluster/scrub")},
	{name: "jepsen", except: ours("jepsen/sim"), forbidden: ours("cluster", "fsm", "gossip", "internal/storage/engine", "cluster/peer/peerpb")},
}

// machine lists the packages of the state machine from the top down, as ARCHITECTURE.md does.
var machine = []string{
	"fsm/cut", "fsm/twophase", "fsm/history", "fsm/step", "fsm/txnlog", "fsm/tag", "fsm/alert", "fsm/stream", "fsm/queue", "fsm/effect", "fsm/inbox",
	"fsm/claim", "fsm/access", "fsm/metric", "fsm/quota", "fsm/audit", "fsm/table",
}

// above returns the import paths of the state machine packages in the layers above name. It appends
// the import paths of any additional packages given.
func above(name string, further ...string) []string {
	return ours(slices.Concat(machine[:slices.Index(machine, name)], further)...)
}

// servers are the libraries that only the server needs.
var servers = []string{"github.com/hashicorp", "github.com/cockroachdb", "go.etcd.io", "google.golang.org/grpc"}

// homes maps each wrapped library to the only package tree that may import it.
var homes = map[string]string{
	"github.com/hashicorp/raft":       "cluster/consensus", // including raft-wal and raft-boltdb
	"go.etcd.io/bbolt":                "cluster/consensus",
	"github.com/hashicorp/memberlist": "gossip",
	"github.com/cockroachdb/pebble":   "internal/storage/engine",
	"github.com/urfave/cli":           "cmd",
	"github.com/aws":                  "internal/backupstore/s3",
}

// pins lists the dependencies whose versions are fixed. docs/decisions/0002-dependencies.md gives
// the reasons.
var pins = map[string]string{
	"github.com/hashicorp/raft":           "v1.7.3",
	"github.com/hashicorp/raft-boltdb/v2": "v2.3.1",
	"github.com/hashicorp/raft-wal":       "v0.4.2",
	"github.com/hashicorp/memberlist":     "v0.6.0",
	"github.com/cockroachdb/pebble/v2":    "v2.1.7",
	"github.com/klauspost/compress":       "v1.21.1",
	"github.com/urfave/cli/v2":            "v2.27.7",
}

// Claim: packages depend on each other and on libraries only as ARCHITECTURE.md allows. Method:
// check each package's transitive dependencies as the go command lists them, excluding test files.
func TestDependencies_FollowTheArrows(t *testing.T) {
	t.Chdir(root)
	g := listPackages(t)
	for _, a := range arrows {
		packages := g.below(a.name)
		if len(packages) == 0 {
			t.Errorf("package %s does not exist: the arrows check nothing", a.name)
		}
		for _, p := range packages {
			if slices.ContainsFunc(a.except, func(exempt string) bool { return hasPrefix(p, exempt) }) {
				continue
			}
			for _, bad := range a.forbidden {
				if path := g.path(p, bad); path != nil {
					t.Errorf("forbidden dependency: %s", strings.Join(path, " -> "))
				}
			}
		}
	}
}

// Claim: a wrapped library is imported only by the package that wraps it, so that the library's
// types and pitfalls stay in one place.
func TestDependencies_LibrariesStayAtHome(t *testing.T) {
	t.Chdir(root)
	g := listPackages(t)
	for _, p := range slices.Sorted(maps.Keys(g)) {
		if !hasPrefix(p, module) {
			continue
		}
		for _, imported := range g[p] {
			if imported == "github.com/cockroachdb/pebble/v2/vfs" && slices.Contains(ours("internal/storage/disk", "internal/storage/exclusive", "internal/testutil/simdisk"), p) {
				continue // allowed, because the whole node uses Pebble's file system interface
			}
			for library, home := range homes {
				if hasPrefix(imported, library) && !hasPrefix(p, module+"/"+home) {
					t.Errorf("%s imports %s, which belongs to %s", p, imported, home)
				}
			}
		}
	}
}

// Claim: only the engine compiles Pebble's generic code; see opaque in internal/storage/engine.
// Method: search the program's compiled packages for a method of Pebble's B-tree.
func TestDependencies_PebbleIsCompiledOnce(t *testing.T) {
	testutil.Medium(t)
	t.Chdir(root)
	var compilers []string
	for line := range strings.Lines(string(goCommand(t, "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/hawser"))) {
		path, object, _ := strings.Cut(strings.TrimSpace(line), " ")
		if hasPrefix(path, module) && strings.Contains(read(t, object), "manifest.(*btree[") {
			compilers = append(compilers, path)
		}
	}
	if !slices.Equal(compilers, []string{module + "/internal/storage/engine"}) {
		t.Errorf("these packages compile Pebble's generic code, and only the engine should: %v", compilers)
	}
}

// Claim: the dependency checks in this file detect violations. Method: use a graph with one
// indirect forbidden import and some similar but allowed prefixes.
func TestDependencies_CheckerFindsPaths(t *testing.T) {
	g := graph{
		module + "/client":   {module + "/api", "github.com/hashicorpse/x"},
		module + "/clienteq": {"github.com/hashicorp/raft"},
		module + "/api":      {"github.com/hashicorp/raft-wal"},
	}
	want := []string{module + "/client", module + "/api", "github.com/hashicorp/raft-wal"}
	if got := g.path(module+"/client", "github.com/hashicorp"); !slices.Equal(got, want) {
		t.Errorf("path = %v, want %v", got, want)
	}
	if got := g.path(module+"/client", "github.com/hashicorp/memberlist"); got != nil {
		t.Errorf("path to a package nobody imports = %v", got)
	}
	if got := g.below("client"); !slices.Equal(got, []string{module + "/client"}) {
		t.Errorf("below(client) = %v", got)
	}
	if !hasPrefix("github.com/hashicorp/raft-wal/fs", "github.com/hashicorp/raft") {
		t.Error("raft's sister modules must count as raft")
	}
}

// Claim: go.mod names the versions that were tested together, and a user can
// `go install` the binary (replace and exclude forbid that).
func TestDependencies_PinsHold(t *testing.T) {
	t.Chdir(root)
	var mod struct {
		Require          []struct{ Path, Version string }
		Replace, Exclude []any
	}
	if err := json.Unmarshal(goCommand(t, "mod", "edit", "-json"), &mod); err != nil {
		t.Fatal(err)
	}
	if len(mod.Replace) > 0 || len(mod.Exclude) > 0 {
		t.Errorf("go.mod must have no replace (%v) and no exclude (%v)", mod.Replace, mod.Exclude)
	}
	found := map[string]string{}
	for _, r := range mod.Require {
		found[r.Path] = r.Version
	}
	for path, want := range pins {
		if found[path] != want {
			t.Errorf("go.mod requires %s at %q, pinned to %s", path, found[path], want)
		}
	}
	// Only tests use porcupine, so go.mod may omit it. If go.mod requires it, the version must be
	// this one.
	if got, ok := found["github.com/anishathalye/porcupine"]; ok && got != "v1.3.1" {
		t.Errorf("go.mod requires porcupine at %s, pinned to v1.3.1", got)
	}
}

// Claim: every direct dependency has a documented reason.
func TestDependencies_HaveAReason(t *testing.T) {
	t.Chdir(root)
	var mod struct {
		Require []struct {
			Path     string
			Indirect bool
		}
	}
	if err := json.Unmarshal(goCommand(t, "mod", "edit", "-json"), &mod); err != nil {
		t.Fatal(err)
	}
	reasons := read(t, "docs/decisions/0002-dependencies.md")
	for _, r := range mod.Require {
		if !r.Indirect && !strings.Contains(reasons, r.Path) {
			t.Errorf("docs/decisions/0002-dependencies.md does not say why go.mod requires %s", r.Path)
		}
	}
}

// Claim: the state machine and the transaction core read no clock, no random source and no
// environment, because replicas must agree. Method: scan the syntax tree of every file that is
// built into those packages.
func TestDependencies_MachineIsDeterministic(t *testing.T) {
	t.Chdir(root)
	for _, pattern := range []string{"fsm/*.go", "fsm/*/*.go", "txn/*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, found := range nondeterministic(parsed) {
				t.Errorf("%s uses %s: replicas must agree; take it from the command", file, found)
			}
		}
	}
}

// Claim: the scan for nondeterminism finds each kind of source, even behind a renamed import.
func TestDependencies_ScanFindsNondeterminism(t *testing.T) {
	source := `package p
import (clock "time"; "math/rand/v2"; "os")
func f() { _ = clock.Now(); _ = rand.Int(); _ = os.Getenv("X"); _ = clock.Unix(1, 2); _ = os.Remove("y") }`
	parsed, err := parser.ParseFile(token.NewFileSet(), "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"math/rand/v2", "os.Getenv", "time.Now"}
	if got := nondeterministic(parsed); !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}

var (
	nondeterministicPackages = []string{"math/rand", "math/rand/v2", "crypto/rand", "hash/maphash"}
	nondeterministicCalls    = map[string][]string{
		"time": {"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"},
		"os":   {"Getenv", "LookupEnv", "Environ", "Hostname", "Getpid"},
	}
)

// nondeterministic returns the sorted names in file that could give different results on two
// replicas.
func nondeterministic(file *ast.File) []string {
	found := map[string]bool{}
	names := map[string]string{} // local name -> import path
	for _, spec := range file.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		if slices.Contains(nondeterministicPackages, path) {
			found[path] = true
		}
		name := path[strings.LastIndex(path, "/")+1:]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names[name] = path
	}
	ast.Inspect(file, func(n ast.Node) bool {
		selector, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if x, ok := selector.X.(*ast.Ident); ok && slices.Contains(nondeterministicCalls[names[x.Name]], selector.Sel.Name) {
			found[names[x.Name]+"."+selector.Sel.Name] = true
		}
		return true
	})
	return slices.Sorted(maps.Keys(found))
}

// graph holds the direct imports of each package, test files left out.
type graph map[string][]string

// below returns the named package and all its subpackages, sorted.
func (g graph) below(name string) []string {
	if name == "" {
		return []string{module}
	}
	var found []string
	for p := range g {
		if p == module+"/"+name || strings.HasPrefix(p, module+"/"+name+"/") {
			found = append(found, p)
		}
	}
	slices.Sort(found)
	return found
}

// path returns a shortest chain of imports from a package to one with the
// prefix, nil if there is none.
func (g graph) path(from, prefix string) []string {
	came := map[string]string{from: ""}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		for _, next := range g[queue[0]] {
			if _, seen := came[next]; seen {
				continue
			}
			came[next] = queue[0]
			if hasPrefix(next, prefix) {
				var chain []string
				for p := next; p != ""; p = came[p] {
					chain = append(chain, p)
				}
				slices.Reverse(chain)
				return chain
			}
			queue = append(queue, next)
		}
	}
	return nil
}

// hasPrefix reports whether p is prefix, a subpackage of it, or a related module such as raft-wal
// for raft.
func hasPrefix(p, prefix string) bool {
	rest, ok := strings.CutPrefix(p, prefix)
	return ok && (rest == "" || strings.HasSuffix(prefix, "/") || rest[0] == '/' || rest[0] == '-')
}

// ours converts package names relative to this module into import path prefixes. The name "" gives
// a prefix that matches every package of the module except the root.
func ours(names ...string) []string {
	prefixes := make([]string, len(names))
	for i, name := range names {
		prefixes[i] = module + "/" + name
	}
	return prefixes
}

func listPackages(t *testing.T) graph {
	t.Helper()
	g := graph{}
	dec := json.NewDecoder(bytes.NewReader(goCommand(t, "list", "-deps", "-json=ImportPath,Imports", "./...")))
	for {
		var p struct {
			ImportPath string
			Imports    []string
		}
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return g
		} else if err != nil {
			t.Fatal(err)
		}
		g[p.ImportPath] = p.Imports
	}
}

func goCommand(t *testing.T, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, stderr.Bytes())
	}
	return out
}
