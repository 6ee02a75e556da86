// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	// progressInterval is the minimum time between two redraws of the progress bar.
	progressInterval = 100 * time.Millisecond
	progressWidth    = 30
)

// ProgressBar draws progress on a terminal, and does nothing without a terminal. It is not safe for
// concurrent use.
type ProgressBar struct {
	out   io.Writer // the terminal to draw on, or nil if there is none
	label string
	drawn time.Time
	used  bool
}

// NewProgressBar returns a bar with the given label. Clear the bar before printing anything else.
func (env *Env) NewProgressBar(what string) *ProgressBar {
	if !IsTerminal(env.Stderr) {
		return &ProgressBar{label: what}
	}
	return &ProgressBar{out: env.Stderr, label: what}
}

// Show draws the bar at done/total, followed by the text in note. A total of 0 means that the total
// is unknown.
func (b *ProgressBar) Show(done, total int64, note string) {
	if b.out == nil || time.Since(b.drawn) < progressInterval {
		return
	}
	b.drawn, b.used = time.Now(), true
	bar := ""
	if total > 0 {
		done = min(done, total)
		full := int(done * progressWidth / total)
		bar = fmt.Sprintf(" [%s%s] %3d %%", strings.Repeat("#", full), strings.Repeat(".", progressWidth-full), done*100/total)
	}
	Notef(b.out, "\r\x1b[K%s%s %s", b.label, bar, note)
}

// Clear removes the bar.
func (b *ProgressBar) Clear() {
	if b.used {
		Notef(b.out, "\r\x1b[K")
		b.used = false
	}
}
