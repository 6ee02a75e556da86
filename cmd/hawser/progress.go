// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	// progressEvery is the minimum time between two redraws, and progressWidth the width of the
	// bar.
	progressEvery = 100 * time.Millisecond
	progressWidth = 30
)

// progress draws progress on a terminal, and does nothing without a terminal. It is not safe for
// concurrent use.
type progress struct {
	out   io.Writer // nil without a terminal
	what  string
	drawn time.Time
	used  bool
}

// progress returns a bar with the given label. Clear the bar before printing anything else.
func (p *program) progress(what string) *progress {
	if !isTerminal(p.stderr) {
		return &progress{what: what}
	}
	return &progress{out: p.stderr, what: what}
}

// show draws the share of total that is done, followed by note. A total of 0 means unknown.
func (b *progress) show(done, total int64, note string) {
	if b.out == nil || time.Since(b.drawn) < progressEvery {
		return
	}
	b.drawn, b.used = time.Now(), true
	bar := ""
	if total > 0 {
		done = min(done, total)
		full := int(done * progressWidth / total)
		bar = fmt.Sprintf(" [%s%s] %3d %%", strings.Repeat("#", full), strings.Repeat(".", progressWidth-full), done*100/total)
	}
	say(b.out, "\r\x1b[K%s%s %s", b.what, bar, note)
}

// clear removes the bar.
func (b *progress) clear() {
	if b.used {
		say(b.out, "\r\x1b[K")
		b.used = false
	}
}

// byteCount formats n with a binary unit, such as "1.5 KiB".
func byteCount(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	value, i := float64(n), 0
	for value >= 1024 && i < len(units)-1 {
		value, i = value/1024, i+1
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", value, units[i])
}
