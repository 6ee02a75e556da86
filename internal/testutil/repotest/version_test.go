// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func releaseVersion(t *testing.T) string {
	t.Helper()
	match := regexp.MustCompile(`(?m)^const releaseVersion = "(\d+\.\d+\.\d+)"$`).FindStringSubmatch(read(t, "cmd/hawser/version.go"))
	if match == nil {
		t.Fatal("cmd/hawser/version.go has no releaseVersion of the form 1.2.3")
	}
	return match[1]
}

// Claim: the chart, the Python package and the manual use the version of the program.
func TestVersion_SameInManifests(t *testing.T) {
	t.Chdir(root)
	version := releaseVersion(t)
	for file, lines := range map[string][]string{
		"deploy/hawser/Chart.yaml":            {"version: X.Y.Z\n", `appVersion: "X.Y.Z"`},
		"sdk/python/pyproject.toml":           {`version = "X.Y.Z"`, `server = ["hawserdb-server==X.Y.Z"]`},
		"sdk/python/server/pyproject.toml":    {`version = "X.Y.Z"`},
		"sdk/python/src/hawserdb/__init__.py": {`__version__ = "X.Y.Z"`},
	} {
		for _, line := range lines {
			if line = strings.Replace(line, "X.Y.Z", version, 1); !strings.Contains(read(t, file), "\n"+line) {
				t.Errorf("%s lacks the line %q; run `make generate NAME=version`", file, line)
			}
		}
	}
	tarball := regexp.MustCompile(`hawserdb-(?:[a-z]+-)?([\d.]+)\.tgz`)
	for _, file := range tree(t, ".md") {
		for _, match := range tarball.FindAllStringSubmatch(read(t, file), -1) {
			if match[1] != version {
				t.Errorf("%s names %s, want version %s; run `make generate NAME=version`", file, match[0], version)
			}
		}
	}
}

type npmPackage struct {
	Name, Version    string
	PeerDependencies map[string]string
	Packages         map[string]npmPackage // set only in package-lock.json
}

// Claim: every npm package has the version of the program, also in lock files.
func TestVersion_SameInNpmPackages(t *testing.T) {
	t.Chdir(root)
	version := releaseVersion(t)
	var check func(file string, p npmPackage)
	check = func(file string, p npmPackage) {
		isOurs := strings.HasPrefix(strings.TrimPrefix(p.Name, "@"), "hawser")
		if isOurs && p.Version != "" && p.Version != version {
			t.Errorf("%s: %s has version %s, want %s; run `make generate NAME=version`", file, p.Name, p.Version, version)
		}
		if peer, ok := p.PeerDependencies["hawserdb"]; ok && peer != "^"+version {
			t.Errorf("%s: %s requires hawserdb %s, want ^%s; run `make generate NAME=version`", file, p.Name, peer, version)
		}
		for _, locked := range p.Packages {
			check(file, locked)
		}
	}
	for _, pattern := range []string{"package-lock.json", "gateway/console/package*.json", "sdk/*/package*.json", "tests/*/*/package*.json"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s matches no file: %v", pattern, err)
		}
		for _, file := range files {
			var p npmPackage
			if err := json.Unmarshal([]byte(read(t, file)), &p); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			check(file, p)
		}
	}
}

// Claim: `go get` works for the nested modules. It ignores their replace directive, so they must require
// the version of the root module with which they are tagged. deploy/test/go-modules.sh installs them.
func TestVersion_SameInNestedModules(t *testing.T) {
	t.Chdir(root)
	want := module + " v" + releaseVersion(t)
	for _, file := range []string{"sdk/eino/go.mod", "examples/postgres/go.mod", "examples/assistant/go.mod"} {
		if !strings.Contains(read(t, file), "\t"+want+"\n") {
			t.Errorf("%s does not require %s; run `make generate NAME=version`", file, want)
		}
	}
}
