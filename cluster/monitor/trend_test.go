// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

const save = hawserv1.State_Save_FullMethodName

func open(files disk.FS, path string, log *bytes.Buffer) *monitor.Recorder {
	return monitor.Open(monitor.Config{
		FS: files, Path: path, Disk: func() (used, free uint64) { return 7, 9 }, Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
}

// saves formats the number of saves in each data point as a list, such as "[2 0]".
func saves(points []*hawserv1.TrendPoint) string {
	var counts []uint64
	for _, p := range points {
		counts = append(counts, p.GetSaves())
	}
	return fmt.Sprint(counts)
}

// Claim: a Recorder counts acknowledged saves per time interval. A crash loses only the current
// interval, a graceful stop loses nothing, and only one day is kept.
func TestRecorder_KeepsADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		files := simdisk.New(1).FS()
		r := open(files, "/trend", &log)
		ctx, crash := context.WithCancel(t.Context())
		go r.Run(ctx)
		r.Observe(save, hawser.CodeOK, time.Millisecond)
		r.Observe(hawserv1.State_SaveAll_FullMethodName, hawser.CodeOK, 40*time.Millisecond)
		r.Observe(save, hawser.CodeConflict, time.Hour)
		r.Observe(hawserv1.State_Show_FullMethodName, hawser.CodeOK, time.Hour)
		time.Sleep(monitor.Step + time.Second)
		r.Observe(save, hawser.CodeOK, time.Millisecond)
		points := r.Points()
		if p := points[0]; saves(points) != "[2 1]" || p.GetSaveP99Micros()/1000 > 40 || p.GetSaveP99Micros()/1000 < 39 || p.GetUsedBytes() != 7 || p.GetFreeBytes() != 9 {
			t.Errorf("after one step: %v", points)
		}
		crash()

		for _, want := range []string{"[2 0]", "[2 1]", "[2 2]"} {
			r = open(files, "/trend", &log)
			if got := saves(r.Points()); got != want {
				t.Errorf("after a restart: %s, want %s", got, want)
			}
			r.Observe(save, hawser.CodeOK, time.Millisecond)
			r.Flush()
		}

		go r.Run(t.Context())
		time.Sleep(25 * time.Hour)
		if points := r.Points(); len(points) != 288 || strings.Trim(saves(points), "[0 ]") != "" || log.Len() > 0 {
			t.Errorf("after a day: %d points, %s; log: %s", len(points), saves(points), &log)
		}
	})
}

// Claim: a damaged or unwritable file causes a warning, and the Recorder continues.
func TestRecorder_BadFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "trend")
	if err := os.WriteFile(path, []byte("\xff\xff"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		for file, want := range map[string]string{path: "failed to read", filepath.Join(path, "below"): "failed to write"} {
			var log bytes.Buffer
			r := open(disk.OS, file, &log)
			r.Observe(save, hawser.CodeOK, time.Millisecond)
			r.Flush()
			if got := saves(r.Points()); got != "[1]" || !strings.Contains(log.String(), want) {
				t.Errorf("%s: %s, log: %s", want, got, &log)
			}
		}
	})
}

// Claim: merging the trend points of several nodes adds up their saves, and takes the worst value
// of the other fields.
func TestMerge_WorstNode(t *testing.T) {
	now := time.Now().Unix()
	got := monitor.Merge(
		[]*hawserv1.TrendPoint{{UnixSeconds: now, Saves: 1, SaveP99Micros: 9, UsedBytes: 3, FreeBytes: 8}, {UnixSeconds: now + 86400}},
		[]*hawserv1.TrendPoint{{UnixSeconds: now, Saves: 2, SaveP99Micros: 4, UsedBytes: 5, FreeBytes: 6}},
		[]*hawserv1.TrendPoint{{UnixSeconds: now}},
	)
	if p := got[0]; len(got) != 1 || p.GetSaves() != 3 || p.GetSaveP99Micros() != 9 || p.GetUsedBytes() != 5 || p.GetFreeBytes() != 6 {
		t.Errorf("merged: %v", got)
	}
}
