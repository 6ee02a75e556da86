// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package logging_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

// The hclog adapter preserves a record's level, name, attributes and formatted values.
func TestHCLog_PreservesRecords(t *testing.T) {
	var b bytes.Buffer
	h := slog.NewTextHandler(&b, &slog.HandlerOptions{Level: logging.LevelTrace})
	l := logging.HCLog(h).Named("raft").Named("net").With("peer", "n2")
	l.Warn("failed to contact", "time", hclog.Fmt("%dms", 40), "n", hclog.Hex(255), "q", hclog.Quote("a b"), "e", hclog.Fmt(""))
	l.Log(hclog.Off, "never seen")
	for _, want := range []string{
		"level=WARN", "logger=raft.net", "peer=n2", "time=40ms", "n=0xff",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("missing %q in %s", want, b.String())
		}
	}
	if strings.Contains(b.String(), "never seen") {
		t.Error("a record at level off was written")
	}
}

// The handler alone decides which levels are on.
func TestHCLog_LevelIsTheHandlers(t *testing.T) {
	var b bytes.Buffer
	l := logging.HCLog(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelWarn}))
	l.SetLevel(hclog.Trace)
	l.Info("quiet")
	l.Warn("loud")
	if got := b.String(); strings.Contains(got, "quiet") || !strings.Contains(got, "loud") {
		t.Errorf("logged %q, want only the warning", got)
	}
}

// A tag such as "[WARN]" becomes the record's level. Other text that starts with a bracket is
// logged unchanged.
func TestStd_ReadsTags(t *testing.T) {
	for _, c := range []struct{ line, level, msg string }{
		{"[ERR] memberlist: oops", "ERROR", `"memberlist: oops"`},
		{"[WARN] slow", "WARN", "msg=slow"},
		{"[DEBUG] detail", "DEBUG", "msg=detail"},
		{"plain", "INFO", "msg=plain"},
		{"[::1]:7422 joined", "INFO", `"[::1]:7422 joined"`},
		{"[", "INFO", "msg=["},
		{"", "INFO", `msg=""`},
	} {
		var b bytes.Buffer
		logging.Std(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelDebug})).Print(c.line)
		if !strings.Contains(b.String(), "level="+c.level) || !strings.Contains(b.String(), c.msg) {
			t.Errorf("%q became %s", c.line, b.String())
		}
	}
}
