// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"fmt"
	"sync"
)

// Guard protects an external resource, such as a file, a device or another system, from former
// holders of a claim or lock. Each writer presents its [Fence], and the guard rejects any fence
// that is older than the newest one that it has seen for the same resource. See docs/ownership.md,
// and "How to do distributed locking" by Martin Kleppmann (2016).
//
// The guard must run at the resource, where the writes arrive. A writer that checks its own guard
// could be paused between the check and the write.
//
// The zero value is ready to use. A Guard is safe for concurrent use, and stores one token per
// resource.
type Guard struct {
	// Load and Store persist the newest token of a resource; 0 means none. Without them, a
	// restarted guard accepts a stale fence until it sees a newer one. Check never calls them
	// concurrently. Store must not return before the token is durable.
	Load  func(resource string) (uint64, error)
	Store func(resource string, token uint64) error

	mu     sync.Mutex
	newest map[string]uint64
}

// Check returns nil unless the guard has seen a newer fence for the resource. If it has, the error
// matches [ErrFenced]: the writer has lost its claim or lock, so reject the write. Check also
// returns errors from Load and Store.
func (g *Guard) Check(f Fence) error {
	if f.Resource == "" || f.Token == 0 {
		return &Error{Code: CodeInvalid, Op: "guard", Key: f.Resource, Msg: "a fence has a resource and a token"}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	newest, err := g.load(f.Resource)
	switch {
	case err != nil:
		return err
	case f.Token == newest:
		return nil
	case f.Token < newest:
		return &Error{Code: CodeFenced, Op: "guard", Key: f.Resource, Msg: fmt.Sprintf("the fence is %d, and %d was seen", f.Token, newest)}
	}
	if g.Store != nil {
		if err := g.Store(f.Resource, f.Token); err != nil {
			return fmt.Errorf("guard %q: store the token: %w", f.Resource, err)
		}
	}
	g.newest[f.Resource] = f.Token
	return nil
}

func (g *Guard) load(resource string) (uint64, error) {
	if newest, known := g.newest[resource]; known || g.Load == nil {
		g.remember(resource, newest)
		return newest, nil
	}
	newest, err := g.Load(resource)
	if err != nil {
		return 0, fmt.Errorf("guard %q: load the token: %w", resource, err)
	}
	g.remember(resource, newest)
	return newest, nil
}

func (g *Guard) remember(resource string, token uint64) {
	if g.newest == nil {
		g.newest = make(map[string]uint64)
	}
	g.newest[resource] = token
}
