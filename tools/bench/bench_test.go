// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestMain also runs the nodes of other systems, because the benchmark starts them from its own
// executable.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && peers[os.Args[1]] != nil {
		main()
		return
	}
	os.Exit(m.Run())
}

// systems defaults to Hawser alone, so that other systems cannot fail CI. "make suite NAME=bench" selects
// them all.
var systems = flag.String("systems", "hawser", "the `SYSTEMS` of TestBench")

// Claim: a system runs every workload that it supports, and all measurements are present. Method: a
// brief run of the whole program with real nodes.
func TestBench(t *testing.T) {
	dir := t.TempDir()
	hawser := filepath.Join(dir, "hawser")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../..", "-o", hawser, "./cmd/hawser").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	works := []string{"save-open", "restore-64", "both-16", "transfer-16", "two-phase-16", "served-16", "seller-absent", "leader-killed"}
	if err := run(t.Context(), []string{
		"-hawser", hawser, "-out", dir, "-rounds", "1", "-duration", "200ms", "-works", strings.Join(works, ","), "-systems", *systems,
	}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "peers.json"))
	if err != nil {
		t.Fatal(err)
	}
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		t.Fatal(err)
	}
	if why := r.Skipped["fsyncs"]; why != "" {
		t.Logf("fsyncs were not counted: %s", why)
	}
	for _, s := range defaultSystems {
		if !slices.Contains(strings.Split(*systems, ","), s.name) {
			continue
		}
		if why := r.Skipped[s.name]; why != "" {
			if !strings.HasPrefix(s.name, "postgres") || os.Getenv("HAWSER_SKIP_POSTGRES") == "" {
				t.Errorf("%s: %s; set HAWSER_SKIP_POSTGRES=1 to do without PostgreSQL", s.title, why)
			}
			continue
		}
		for _, work := range works {
			x, found := r.median(s.name, work)
			hasCosts := x.P50 > 0 && x.ClientCPU > 0 && (work == "restore-64" || x.Written >= stateSize)
			if found != s.runs(work) {
				t.Errorf("%s has a result for %s: %v", s.title, work, found)
			} else if found && (x.Calls == 0 || x.figure() <= 0 || work != "leader-killed" && !hasCosts) {
				t.Errorf("%+v", x)
			}
		}
		if r.Skipped["fsyncs"] == "" && r.fsyncs(s.name, "save-open") <= "0.00" {
			t.Errorf("%s saves without an fsync", s.title)
		}
	}
	picture, err := os.Open(filepath.Join(dir, "peers.svg"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = picture.Close() }()
	for decoder := xml.NewDecoder(picture); ; {
		if _, err := decoder.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

// Claim: at a fixed rate, a call that was due while another call hung includes that wait in its
// latency. Without a fixed rate, only the hung call is slow.
func TestLoad_CountsWaits(t *testing.T) {
	for rate, slow := range map[int]bool{0: false, 100: true} {
		synctest.Test(t, func(t *testing.T) {
			hang := func(_ context.Context, _, n int) error {
				time.Sleep(5 * time.Millisecond)
				if n == 10 {
					time.Sleep(time.Second)
				}
				return nil
			}
			l, err := workload{clients: 1, rate: rate}.load(t.Context(), job{call: hang}, 2*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			if p50 := l.Quantile(0.5); (p50 > 100*time.Millisecond) != slow || l.Max() < time.Second {
				t.Errorf("at a rate of %d: p50 %v, max %v", rate, p50, l.Max())
			}
		})
	}
}

// Claim: unknown names are rejected, and the error lists the valid ones.
func TestRun_RefusesUnknownNames(t *testing.T) {
	err := run(t.Context(), []string{"-systems", "etcd,consul", "-works", "save-2", "-rounds", "0"})
	for _, want := range []string{"-hawser is required", `"consul"; expected one of hawser, etcd`, `"save-2"; expected one of save-1,`, "-rounds"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: want %s in it", err, want)
		}
	}
}

// Claim: asking for help is not an error.
func TestRun_Help(t *testing.T) {
	if err := run(t.Context(), []string{"-h"}); err != nil {
		t.Error(err)
	}
}

// Claim: the logs of a system that fails to start are kept, and the error names their location. A
// system that is not installed leaves no files.
func TestMeasureAll_KeepsLogs(t *testing.T) {
	for why, keeps := range map[error]bool{errors.New("no port is free"): true, errMissing: false} {
		var logs string
		s := system{start: func(_ context.Context, _ options, dir string) (store, error) {
			logs = dir
			return nil, why
		}}
		err := options{dir: t.TempDir()}.measureAll(t.Context(), s, nil, &report{}, nil)
		if !errors.Is(err, why) {
			t.Fatalf("%v: want %v", err, why)
		}
		_, statErr := os.Stat(logs)
		if kept, said := statErr == nil, strings.Contains(err.Error(), logs); kept != keeps || said != keeps {
			t.Errorf("%v: the logs were kept: %v, want %v", err, kept, keeps)
		}
	}
}

// Claim: the table reports failed calls and skipped measurements.
func TestTable_SaysWhatIsMissing(t *testing.T) {
	r := report{
		Results: []result{{System: "etcd", Work: "save-1", Calls: 3, Failed: 1, PerSecond: 3}},
		Skipped: map[string]string{"fsyncs": "install strace", "postgres": "not installed"},
	}
	table := r.table()
	for _, want := range []string{"(1 of 4 failed)", "Fsyncs were skipped: install strace.", "PostgreSQL, 2 nodes was skipped: not installed."} {
		if !strings.Contains(table, want) {
			t.Errorf("%s\nwant %s in it", table, want)
		}
	}
}

// Claim: the committed page and chart in the results directory match what the flag -again
// regenerates from peers.json.
func TestAgain_WritesTheManual(t *testing.T) {
	const manual = "results"
	dir := t.TempDir()
	results, err := os.ReadFile(filepath.Join(manual, "peers.json"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "peers.json"), results, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := regenerate(dir); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"peers.json", "peers.md", "peers.svg"} {
		want, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(manual, name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("results/%s is not of its results (%v): go run . -again -out results", name, err)
		}
	}
}
