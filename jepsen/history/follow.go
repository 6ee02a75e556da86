// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// note is a message from a child's recorder to its parent, about the start or end of an operation.
// Number is 0 if the start was not reported.
type note struct {
	Number int64 `json:"number,omitempty"`
	Begun  bool  `json:"begun,omitempty"`
	Op     Op    `json:"op"`
}

// NewChildRecorder returns a recorder for a child process. The recorder writes each event to out
// immediately, so nothing is lost if the process is killed. begin is the start of the run on the
// machine's monotonic clock. [Recorder.Next] counts up from first. The caller must choose first so
// that the values of different processes do not overlap.
func NewChildRecorder(out io.Writer, begin time.Duration, first int64) *Recorder {
	r := &Recorder{clock: machineTime, begin: begin, open: map[*Op]int64{}, notes: json.NewEncoder(out)}
	r.values.Store(first)
	return r
}

// StartTime returns the start of the run on the machine's monotonic clock.
func (r *Recorder) StartTime() time.Duration { return r.begin }

func (r *Recorder) noteLocked(n note) {
	if r.notes != nil {
		r.err = errors.Join(r.err, r.notes.Encode(n))
	}
}

// Follow records the operations that a child process reports, until in is closed. Unfinished
// operations are then recorded as Unknown. Follow tolerates a partial last line from a killed
// process.
func (r *Recorder) Follow(in io.Reader) error {
	lines := json.NewDecoder(in)
	open := map[int64]Op{}
	for {
		var n note
		err := lines.Decode(&n)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			end := r.Now()
			for _, op := range open {
				op.Return = end
				r.Add(op)
			}
			return nil
		case err != nil:
			return fmt.Errorf("history: read a process's operations: %w", err)
		case n.Begun:
			open[n.Number] = n.Op
		default:
			delete(open, n.Number)
			r.Add(n.Op)
		}
	}
}
