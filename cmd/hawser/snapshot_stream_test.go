// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

func gzipped(t *testing.T, data string) string {
	t.Helper()
	var packed strings.Builder
	w := gzip.NewWriter(&packed)
	_, err := io.WriteString(w, data)
	cmdtest.NoError(t, errors.Join(err, w.Close()))
	return packed.String()
}

func fileWith(t *testing.T, name, data string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	cmdtest.NoError(t, os.WriteFile(path, []byte(data), 0o600))
	return path
}

func crewArchive(t *testing.T) string {
	t.Helper()
	data, err := os.ReadFile(cmdtest.ArchiveFile(t, cmdtest.Crew...))
	cmdtest.NoError(t, err)
	return string(data)
}

// Claim: stdin and gzip give the same output as the plain file.
func TestSnapshot_ReadsStdinAndGzip(t *testing.T) {
	t.Parallel()
	data := crewArchive(t)
	plain, packed := fileWith(t, "a.hawser", data), fileWith(t, "20261226T204909Z-04d3971a.hawser.gz", gzipped(t, data))
	for _, line := range []string{"inspect FILE default/crew", "verify FILE", "dump FILE", "sizes FILE", "extract FILE default/crew/planner@1 -f -", "diff FILE " + packed} {
		read := func(file, stdin string) cmdtest.Result {
			return commandReading(t, stdin, nil, strings.Fields("snapshot "+strings.Replace(line, "FILE", file, 1))...)
		}
		expected := read(plain, "")
		for _, got := range []cmdtest.Result{read(packed, ""), read("-", data), read("-", gzipped(t, data))} {
			if got.Code != cmdutil.ExitOK || got != expected {
				t.Errorf("%s: got %+v, want %+v", line, got, expected)
			}
		}
	}
	want(t, cmdutil.ExitFailure, "gunzip", "snapshot", "purge", packed, "researcher-7")
	want(t, cmdutil.ExitFailure, "cannot use stdin", "snapshot", "purge", "-", "researcher-7")
}

// Claim: a full and a partial restore read a compressed archive from stdin.
func TestSnapshotRestore_FromStdin(t *testing.T) {
	t.Parallel()
	aged.Exempt(t, "a full restore needs an empty cluster")
	env := map[string]string{"HAWSER_ENDPOINTS": hawsertest.StartCluster(t, 1).Endpoint(0), "HAWSER_TIMEOUT": "1m"}
	for _, c := range []struct{ flags, agent string }{{"", "crew/writer"}, {"--agent crew/writer --as copy", "copy"}} {
		restored := commandReading(t, gzipped(t, crewArchive(t)), env, strings.Fields("snapshot restore - "+c.flags)...)
		if got := command(t, env, "state", "get", c.agent).Stdout; got != "a draft" {
			t.Errorf("restore %s: the state is %q, want the archived one: %+v", c.flags, got, restored)
		}
	}
}

// Claim: a stream that is not a whole archive fails with its cause.
func TestSnapshot_RejectsBadStreams(t *testing.T) {
	t.Parallel()
	data := crewArchive(t)
	packed := gzipped(t, data)
	for _, c := range []struct{ stdin, cause string }{
		{"", "the input is empty"},
		{strings.ReplaceAll(data, "\n", "\r\n"), "without -t"},
		{gzipped(t, "text"), "not a Hawser archive"},
		{data[:len(data)-1], "truncated"},
		{packed[:len(packed)-1], "truncated"},
		{packed[:len(packed)-1] + "x", "checksum"},
	} {
		got := commandReading(t, c.stdin, nil, "snapshot", "inspect", "-")
		if got.Code != cmdutil.ExitFailure || !strings.Contains(got.Stderr, c.cause) {
			t.Errorf("got %+v, want a failure with %q", got, c.cause)
		}
	}
}

// Claim: the temporary copy has no name while it is written, so no signal can leave it behind. An interrupt
// ends the command although stdin stays open.
func TestSnapshot_InterruptedStream(t *testing.T) {
	start, dir := crewArchive(t), t.TempDir()
	t.Setenv("TMPDIR", dir)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stdin, feed := io.Pipe()
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, []string{"hawser", "snapshot", "inspect", "-"}, stdin, io.Discard, io.Discard, cmdtest.NoEnv)
		_ = stdin.Close()
	}()
	_, err := feed.Write(append([]byte(start), make([]byte, 1<<20)...))
	cmdtest.NoError(t, err)
	if named := cmdtest.FilesIn(t, dir); len(named) > 0 {
		t.Errorf("the temporary directory contains %v", named)
	}
	interrupt()
	if got := <-code; got != cmdutil.ExitInterrupted {
		t.Errorf("exit code %d, want %d", got, cmdutil.ExitInterrupted)
	}
}

// Claim: the error for a padded gzip file names the remedy.
func TestSnapshot_PaddedGzip(t *testing.T) {
	file := fileWith(t, "padded.gz", gzipped(t, crewArchive(t))+strings.Repeat("\x00", 512))
	if got := command(t, nil, "snapshot", "verify", file); !strings.Contains(got.Stderr, "gunzip") {
		t.Errorf("got %+v, want advice to use gunzip", got)
	}
}
