// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"slices"
	"strings"
	"sync"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/auth"
)

const (
	// maxDenied is the maximum number of callers that are recorded as ones that the access rules
	// would reject. deniedTTL is the time for which each of them is reported.
	maxDenied = 1_000
	deniedTTL = time.Hour
	// recordInterval is the minimum time between updates for the same caller.
	recordInterval = time.Second
)

// DeniedCaller is a caller that the rules would reject if they were enforced.
type DeniedCaller struct {
	Address, Instance, Identity string
	// Action is the latest call that would be rejected, and Needed is the role that it requires.
	Action string
	Needed auth.Role
	At     time.Time
}

type deniedKey struct{ address, instance, identity string }

// deniedCallers records the callers that the rules would reject, while the rules are not enforced.
type deniedCallers struct {
	mu sync.Mutex
	// noted holds the recorded callers. It has at most maxDenied entries, and the oldest entry is
	// evicted first. It is guarded by mu.
	noted map[deniedKey]*deniedCaller
}

// deniedCaller is a [DeniedCaller] that can be checked again under newer rules.
type deniedCaller struct {
	DeniedCaller

	// lacks reports whether the given rules would reject the caller. It is nil for an
	// unauthenticated caller, which any rules reject.
	lacks func(*auth.Rules) bool
}

// record records the caller if it would be rejected.
func (s *deniedCallers) record(p *policy, c *caller, row *Row, req any) {
	if row.isOpen() || strings.HasPrefix(row.Method, "/"+hawserv1.Access_ServiceDesc.ServiceName+"/") { // ignore the caller that is setting up access control
		return
	}
	now := time.Now()
	key := deniedKey{address: c.Address, identity: c.Identity}
	if r, ok := req.(interface{ GetInstance() string }); ok {
		key.instance = r.GetInstance()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.noted[key]
	if known != nil && now.Sub(known.At) < recordInterval {
		return
	}
	q := permissionCheck{rules: p.rules, identity: c.Identity, row: row}
	if c.Identity != "" {
		if row.ask(&q, req); q.lacks == nil {
			return
		}
	}
	if known == nil && len(s.noted) >= maxDenied {
		s.dropOldestLocked()
	}
	if s.noted == nil {
		s.noted = map[deniedKey]*deniedCaller{}
	}
	s.noted[key] = &deniedCaller{
		Address: c.Address, Instance: key.instance, Identity: c.Identity, Action: row.Action, Needed: row.Role, At: now,
		lacks: q.lacks,
	}
}

func (s *deniedCallers) dropOldestLocked() {
	var oldest deniedKey
	var at time.Time
	for key, known := range s.noted {
		if at.IsZero() || known.At.Before(at) {
			oldest, at = key, known.At
		}
	}
	delete(s.noted, oldest)
}

// DeniedCallers returns the callers of the last hour that the current rules would reject, newest first.
func (g *Guard) DeniedCallers() []DeniedCaller {
	p, now := g.current.Load(), time.Now()
	g.denied.mu.Lock()
	defer g.denied.mu.Unlock()
	var list []DeniedCaller
	for _, s := range g.denied.noted {
		if now.Sub(s.At) < deniedTTL && (s.lacks == nil || s.lacks(p.rules)) {
			list = append(list, s.DeniedCaller)
		}
	}
	slices.SortFunc(list, func(a, b DeniedCaller) int { return b.At.Compare(a.At) })
	return list
}
