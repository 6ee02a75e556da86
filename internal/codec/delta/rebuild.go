// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

// A [Rebuilder] defers a delta only within these limits, which bound its extra memory and the work
// for each further delta.
const (
	minDeferredSize     = 32 << 10 // bytes of a target; copying a smaller one is cheaper than listing its parts
	maxDeferredParts    = 8 << 10
	maxDeferredLiterals = 1 << 20 // bytes
)

// Rebuilder applies a sequence of deltas to a state. It joins the deltas that make few changes, so
// that it copies the state once for all of them. At most two states are in memory at a time.
type Rebuilder struct {
	state []byte
	// isOwned reports that state may be overwritten. spare may always be overwritten.
	isOwned bool
	spare   []byte

	// deferred describes the current state as parts of state, and is nil if state is current.
	deferred *parts
	literals int64 // bytes that the deferred deltas insert
}

// NewRebuilder returns a Rebuilder that starts with base. It overwrites base only if isOwned is set.
func NewRebuilder(base []byte, isOwned bool) *Rebuilder {
	return &Rebuilder{state: base, isOwned: isOwned}
}

// Apply applies the next delta, and does not retain it. It returns the same errors as [Apply], after
// which the state is undefined.
func (r *Rebuilder) Apply(delta []byte, limit int64) error {
	isDeferred, err := r.tryDefer(delta, limit)
	if err != nil || isDeferred {
		return err
	}
	state := r.State()
	if r.isOwned {
		r.state, r.spare, err = ApplyOver(r.spare, state, delta, limit)
		return err
	}
	r.state, err = Apply(state, delta, limit)
	r.isOwned = true
	return err
}

// tryDefer joins delta to the deferred deltas, and reports whether the limits allow that.
func (r *Rebuilder) tryDefer(delta []byte, limit int64) (bool, error) {
	current := r.deferred
	if current == nil {
		current = &parts{}
		current.copy(0, int64(len(r.state)))
	}
	h, err := parseAndCheck(delta, current.size, limit)
	if err != nil {
		return false, err
	}
	if h.Size < minDeferredSize || r.literals+h.literals > min(h.Size/2, maxDeferredLiterals) {
		return false, nil
	}
	literals := make([]byte, h.literals)
	if err := h.unpack(literals); err != nil {
		return false, err
	}
	next, ok := current.after(h, literals, min(maxParts(h.Size), maxDeferredParts))
	if ok {
		r.deferred = &next
		r.literals += h.literals
	}
	return ok, nil
}

// State returns the state after all deltas, which is the base if there were none. A later call of
// Apply may overwrite the result.
func (r *Rebuilder) State() []byte {
	if r.deferred == nil {
		return r.state
	}
	target := resized(r.spare, r.deferred.size)
	for _, p := range r.deferred.list {
		if p.literals != nil {
			copy(target[p.at:], p.literals)
		} else {
			copy(target[p.at:], r.state[p.from:p.from+p.size])
		}
	}
	var spare []byte
	if r.isOwned {
		spare = r.state
	}
	*r = Rebuilder{state: target, isOwned: true, spare: spare}
	return target
}
