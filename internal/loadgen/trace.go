// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package loadgen

import (
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

const (
	kilobyte = 1 << 10
	// maxState is the state size at which a simulated run always replaces older messages with a
	// summary.
	maxState = 2800 * kilobyte
	// longRun is the minimum number of steps of a simulated run that replaces older messages with a
	// summary.
	longRun              = 100
	minCondensations     = 3
	maxCondensations     = 7
	minCut, maxCut       = 60 * kilobyte, 770 * kilobyte
	minPrompt, maxPrompt = 6 * kilobyte, 30 * kilobyte
)

// growth gives quantiles of the bytes that a step adds. Sizes between them are interpolated
// logarithmically.
var growth = []struct{ quantile, bytes float64 }{
	{0, 400}, {0.1, 1.1 * kilobyte}, {0.5, 2.6 * kilobyte}, {0.75, 5.4 * kilobyte}, {0.9, 11 * kilobyte}, {0.99, 179 * kilobyte}, {1, 888 * kilobyte},
}

// history is the generator state of one run.
type history struct {
	rng      *rand.Rand
	text     *text
	run      uint64
	messages [][]byte
	size     int // total size of all messages
	// condense holds the steps after which older messages are replaced by a summary.
	condense map[int]bool
}

// GenerateTrace returns the states of one run, one per step. The caller owns each slice.
func GenerateTrace(seed uint64, steps int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		h := newHistory(seed, steps)
		for step := 1; step <= steps; step++ {
			h.advance(step)
			if !yield(h.state(step)) {
				return
			}
		}
	}
}

// GenerateState returns one state of about size bytes, whose steps have each added stepBytes.
func GenerateState(seed uint64, size, stepBytes int) []byte {
	h := newHistory(seed, 0)
	steps := 0
	for ; h.size < size; steps++ {
		h.add("assistant", stepBytes/3, h.text.prose)
		h.add("tool", stepBytes-stepBytes/3, h.text.output)
	}
	return h.state(steps)
}

func newHistory(seed uint64, steps int) *history {
	rng := rand.New(rand.NewPCG(seed, 0x68617773))
	h := &history{rng: rng, text: newText(rng), run: rng.Uint64(), condense: map[int]bool{}}
	if steps >= longRun {
		for range minCondensations + rng.IntN(maxCondensations-minCondensations+1) {
			h.condense[steps/5+rng.IntN(steps-steps/5)] = true
		}
	}
	h.add("system", minPrompt+rng.IntN(maxPrompt-minPrompt), h.text.prose)
	h.add("user", kilobyte+rng.IntN(3*kilobyte), h.text.prose)
	return h
}

// advance appends the messages of one step.
func (h *history) advance(step int) {
	if h.condense[step] {
		h.cut(logUniform(h.rng, minCut, maxCut))
	}
	total := h.grow()
	for h.size+total > maxState-8*kilobyte {
		h.cut(maxCut)
	}
	replyBytes := min(total/3, 300+h.rng.IntN(1500))
	h.add("assistant", replyBytes, h.text.prose)
	h.add("tool", total-replyBytes, h.text.output)
}

// grow returns a random number of bytes for a step to add.
func (h *history) grow() int {
	q := h.rng.Float64()
	for i := 1; ; i++ {
		low, high := growth[i-1], growth[i]
		if q <= high.quantile {
			at := (q - low.quantile) / (high.quantile - low.quantile)
			return int(low.bytes * math.Pow(high.bytes/low.bytes, at))
		}
	}
}

// add appends a message of about n bytes.
func (h *history) add(role string, n int, write func(b []byte, end int) []byte) {
	b := fmt.Appendf(nil, `{"role":%q,"id":"msg_%016x","content":"`, role, h.rng.Uint64())
	b = write(b, max(n-2, len(b)))
	b = append(b, `"}`...)
	h.messages = append(h.messages, b)
	h.size += len(b)
}

// cut replaces about n bytes in the middle of the history with a summary, if the history is long
// enough.
func (h *history) cut(n int) {
	first := 2
	last, removed := first, 0
	for last < len(h.messages)-4 && removed < n {
		removed += len(h.messages[last])
		last++
	}
	if removed < 2*kilobyte {
		return
	}
	tail := append([][]byte(nil), h.messages[last:]...)
	h.messages = h.messages[:first]
	h.size -= removed
	h.add("user", kilobyte, h.text.prose)
	h.messages = append(h.messages, tail...)
}

// state returns the agent's whole state at the given step, as JSON. The fields that change with
// every step precede the list of messages.
func (h *history) state(step int) []byte {
	b := make([]byte, 0, h.size+len(h.messages)+2*kilobyte)
	b = fmt.Appendf(b, `{"schema":"agentstate/1","agent":"synthetic","run":"%016x","step":%d,`, h.run, step)
	b = fmt.Appendf(b, `"scratch":{"usage":{"prompt_tokens":%d,"completion_tokens":%d},"cost":%s,"exec_time":%s,"last_action":"`,
		h.size/4*step, 300*step+h.rng.IntN(300), strconv.FormatFloat(float64(step)*0.0173, 'f', 4, 64), strconv.FormatFloat(h.rng.Float64()*3, 'f', 6, 64))
	b = h.text.prose(b, len(b)+40+h.rng.IntN(160))
	b = append(b, `"},"messages":[`...)
	for i, m := range h.messages {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, m...)
	}
	return append(b, "]}"...)
}

func logUniform(rng *rand.Rand, low, high int) int {
	return int(float64(low) * math.Pow(float64(high)/float64(low), rng.Float64()))
}

// stateFile matches the name of a state file: a zero-padded number, so that names sort numerically.
var stateFile = regexp.MustCompile(`^\d{4,}\.json$`)

// LoadTrace returns the states in a directory, 0001.json and so on, in that order.
// Other files are left alone. A directory without states is an error; an error
// ends the sequence.
func LoadTrace(dir string) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		entries, err := os.ReadDir(dir) // sorted by name
		if err != nil {
			yield(nil, fmt.Errorf("load trace: %w", err))
			return
		}
		found := false
		for _, entry := range entries {
			if !stateFile.MatchString(entry.Name()) {
				continue
			}
			found = true
			state, err := os.ReadFile(filepath.Join(dir, entry.Name()))
			if err != nil {
				yield(nil, fmt.Errorf("load trace: %w", err))
				return
			}
			if !yield(state, nil) {
				return
			}
		}
		if !found {
			yield(nil, fmt.Errorf("load trace: %s contains no state files (0001.json and so on)", dir))
		}
	}
}
