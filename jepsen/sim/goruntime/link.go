// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package goruntime

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// added is the source code that [Link] appends to the Go runtime's proc.go.
//
//go:embed added.txt
var added string

// changes lists text replacements in the runtime's files. They preserve all line numbers, and
// neither add nor remove closures or static values.
var changes = []struct{ file, from, to string }{
	// These edits to the Go runtime make it use one thread, never preempt, and ignore real time.
	// Outside synctest bubbles, the date is always 2000-01-01.
	{"proc.go", "\tif haveSysmon {\n", "\tif simStart(); !mainStarted {\n"},
	{"proc.go", "func dolockOSThread() {\n\tif GOARCH == \"wasm\" {", "func dolockOSThread() {\n\tif true {"},
	{"mgcscavenge.go", "func (s *scavengerState) wake() {", "func (s *scavengerState) wake() { if mainStarted { return }"},
	{"sema.go", "func internal_sync_nanotime() int64 {\n\treturn nanotime()", "func internal_sync_nanotime() int64 {\n\treturn time_runtimeNano()"},
	{"time.go", "return time_now()", "return 946684800, 0, 1"},
	// Mark the heap without pauses. They depend on real time, and would change later memory addresses.
	{"mgcpacer.go", "if debug.gcstoptheworld > 0 {", "if debug.gcstoptheworld >= 0 {"},
	// These edits to the Go runtime give it one source of randomness, which also shuffles
	// goroutines.
	{"rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); globalRand.state.Init(*seed)"},
	{"rand.go", "c := &mp.chacha8", "c := &m0.chacha8"},
	{"symtab.go", "ci := cheaprandn(uint32(len(cache.entries[ck])))", "ci := targetpc % uintptr(len(cache.entries[ck]))"},
	{"proc.go", "if randomizeScheduler && next && randn(2) == 0 {", "if next && randn(4) == 0 {"},
	// These edits to the Go runtime assign goroutines and timers to a Group.
	{"proc.go", "newg.gopc = callerpc", "newg.gopc, newg.racectx = callerpc, callergp.racectx"},
	{"time.go", "t.modify(when, period, f, arg, 0)", "t.group = getg().racectx; t.modify(when, period, f, arg, t.group)"},
	{"time.go", "\ttimer\n}", "\ttimer; group uintptr\n}"},
	{"time.go", "\t\tgp.bubble = bubble\n", "\t\tgp.bubble, gp.racectx = bubble, simGroupOf(t, seq)\n"},
	{"proc.go", "func ready(gp *g, traceskip int, next bool) {", "func ready(gp *g, traceskip int, next bool) { " +
		"if simIsPaused(gp) && gp.waitreason.isIdleInSynctest() { sched.disable.runnable.pushBack(gp); return }"},
	{"proc.go", "newg := newproc1(fn, gp, pc, false, waitReasonZero)", "" +
		"if simIsPaused(gp) { sched.disable.runnable.pushBack(newproc1(fn, gp, pc, true, waitReasonSleep)); return }; newg := newproc1(fn, gp, pc, false, waitReasonZero)"},
	// These edits to the Go runtime give each Group its own clock.
	{"time.go", "sec = bubble.now / (1000 * 1000 * 1000)", "now := simShown(); sec = now / 1e9"},
	{"time.go", "nsec = int32(bubble.now % (1000 * 1000 * 1000))", "nsec = int32(now % 1e9)"},
	{"time.go", "seq uintptr) bool {\n\tif when <= 0 {", "seq uintptr) bool { " +
		"if t.isFake { when, period = simNow()+simLasts(when-simNow()), simLasts(period) }\n\tif when <= 0 {"},
	// Use huge pages, because small memory pages would cost a tenth of the run time.
	{"mem.go", "sysMapOS(v, n, vmaName)", "sysMapOS(v, n, vmaName); sysHugePage(v, n)"},
}

// pathBytes is the fixed length of the program's path. The length affects memory addresses, and
// therefore map order.
const pathBytes = 200

// Link builds a main package with the patched runtime, passing flags to the go command. It writes
// the program and other files into dir. testing.Testing returns true in the program.
func Link(ctx context.Context, dir, main string, flags ...string) (program string, err error) {
	overlay, err := writeOverlay(ctx, dir)
	if err != nil {
		return "", err
	}
	// Without -trimpath, the compiler would record different file names for the patched runtime
	// files. The Makefile uses the same flags, so both builds share the build cache.
	compile := []string{"list", "-export", "-trimpath", "-gcflags=all=-dwarf=false"}
	changed, err := goCommand(ctx, slices.Concat(compile, []string{"-f", "{{.Export}}", "-overlay", overlay, "runtime"})...)
	if err != nil {
		return "", err
	}
	const format = "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}"
	packages, err := goCommand(ctx, slices.Concat(compile, flags, []string{"-deps", "-f", format, main})...)
	if err != nil {
		return "", err
	}
	_, archive, _ := strings.Cut(packages, "packagefile "+main+"=") // the main package is on the last line
	list, program := filepath.Join(dir, "importcfg"), filepath.Join(dir, "program")
	program += strings.Repeat("_", max(0, pathBytes-len(program)))
	if err := os.WriteFile(list, []byte(packages+"\npackagefile runtime="+changed+"\n"), 0o600); err != nil {
		return "", err
	}
	_, err = goCommand(ctx, "tool", "link", "-importcfg", list, "-s", "-w", "-checklinkname=0", "-X", "testing.testBinary=1", "-o", program, archive)
	return program, err
}

// writeOverlay writes the changed files of the runtime, and returns the argument of the go command's -overlay.
func writeOverlay(ctx context.Context, dir string) (string, error) {
	source, err := goCommand(ctx, "list", "-f", "{{.Dir}}", "runtime")
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for _, c := range changes {
		from, to, more := filepath.Join(source, c.file), filepath.Join(dir, c.file), ""
		if replace[from] != "" {
			from = to
		} else if replace[from] = to; c.file == "proc.go" {
			more = added
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := bytes.Count(text, []byte(c.from)); n != 1 {
			return "", fmt.Errorf("runtime/%s of this Go version contains %q %d times, expected once: adapt jepsen/sim/goruntime", c.file, c.from, n)
		}
		if err := os.WriteFile(to, []byte(strings.Replace(string(text), c.from, c.to, 1)+more), 0o600); err != nil {
			return "", err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	return overlay, os.WriteFile(overlay, text, 0o600)
}

func goCommand(ctx context.Context, args ...string) (string, error) {
	var errs bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Stderr, cmd.Env = &errs, append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, &errs)
	}
	return strings.TrimSpace(string(out)), nil
}
