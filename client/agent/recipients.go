// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

// fullInboxLogInterval is the min time between two warnings of one call of [Serve] about full inboxes.
const fullInboxLogInterval = time.Minute

// recipients holds the agents for whose inboxes the saves of one call of [Serve] wait. It is safe for concurrent use.
type recipients struct {
	// served is the prefix of the served agents, and ends with a slash.
	served string
	log    *slog.Logger

	mu       sync.Mutex // guards the fields below, and the mutable fields of each recipient
	full     map[string]*recipient
	loggedAt time.Time
}

// recipient is an agent with a full inbox.
type recipient struct {
	all      *recipients
	name     string
	isServed bool
	// waiting counts the saves that wait for the inbox. succeededAt is when one of them last succeeded, or zero.
	waiting     int
	succeededAt time.Time
}

func newRecipients(prefix string, log *slog.Logger) *recipients {
	prefix, _ = hawser.NewPrefix(prefix) // an invalid prefix gets no claims
	return &recipients{served: strings.TrimSuffix(prefix, "/") + "/", log: log, full: map[string]*recipient{}}
}

// join records that a save waits for an agent's inbox, until it calls [recipient.leave]. It logs a warning unless
// it has done so recently.
func (all *recipients) join(ctx context.Context, name string) *recipient {
	all.mu.Lock()
	r := all.full[name]
	if r == nil {
		r = &recipient{all: all, name: name, isServed: strings.HasPrefix(name+"/", all.served)}
		all.full[name] = r
	}
	r.waiting++
	isDue := time.Since(all.loggedAt) >= fullInboxLogInterval
	if isDue {
		all.loggedAt = time.Now()
	}
	all.mu.Unlock()
	if isDue {
		all.log.WarnContext(ctx, "serve: an inbox is full, so the saves that send to it wait until the recipient catches up", "recipient", name)
	}
	return r
}

func (r *recipient) leave() {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	r.waiting--
	if r.waiting == 0 {
		delete(r.all.full, r.name)
	}
}

// recordSuccess records that a waiting save has succeeded.
func (r *recipient) recordSuccess() {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	r.succeededAt = time.Now()
}

func (r *recipient) lastSuccess() time.Time {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.succeededAt
}
