// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

const (
	// minRefined is the length of the shortest insertion that Refine searches for in the base.
	minRefined = 32
	// Refine indexes the base on both sides of an insertion. Each side gets refineMargin bytes for
	// every inserted byte, up to maxRefineMargin bytes.
	refineMargin, maxRefineMargin = 32, 64 << 10
)

// Refine returns a usually shorter form of a delta from base to target. It keeps the delta's copies,
// searches for its insertions in the nearby parts of the base, and compresses the remaining
// literals. Its time depends on the length of the insertions, and not on the size of the base. It
// returns false if the delta's operations do not fit the sizes of base and target.
func Refine(base, delta, target []byte) ([]byte, bool) {
	h, err := parseAndCheck(delta, int64(len(base)), int64(len(target)))
	if err != nil || h.Size != int64(len(target)) {
		return nil, false
	}
	s := scratches.Get().(*scratch)
	defer s.release()
	s.w = opWriter{ops: s.w.ops[:0], literals: s.w.literals[:0]}
	ops, done := newOpReader(h), 0
	for o, ok := ops.read(); ok; o, ok = ops.read() {
		end := done + int(o.insert)
		if o.insert < minRefined {
			s.w.insert(target[done:end])
		} else {
			at, around := int(s.w.next), refineMargin*min(int(o.insert), maxRefineMargin/refineMargin)
			s.index.build(base, max(at-around, 0), min(at+around, len(base)))
			m := matcher{base: base, target: target[:end], index: &s.index, w: &s.w, done: done}
			m.scan(len(target)) // ignore the result, because the literals cannot exceed the target's length
		}
		if o.copy > 0 {
			s.w.copy(int(o.from), int(o.copy))
		}
		done = end + int(o.copy)
	}
	s.w.finish()
	return s.result(base, target, header.appendPacked), true
}
