// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Limits of scans, in calls. A call lists up to hawser.MaxPage agents.
const (
	maxCalls = 1000
	// smallCalls is the longest scan that every page repeats.
	smallCalls = 5
)

// Limits of the cache.
const (
	maxCached = 4
	maxIdle   = time.Hour
	// maxChanged limits the changed agents that a page reads one by one. Beyond it, the page scans again.
	maxChanged = 20_000
)

// headEvents are the kinds of events that can change a head.
var headEvents = []hawser.EventKind{hawser.EventVersionSaved, hawser.EventAgentDeleted, hawser.EventClaimGranted, hawser.EventClaimEnded}

// Lister lists conversations and runs. It is safe for concurrent use.
//
// It scans a small namespace for each page. It scans a large namespace once, in a goroutine, and caches
// the catalog. Another goroutine watches the namespace's events, so that a page reads only the agents that
// have changed. Such a page omits a change whose event has not arrived yet.
type Lister struct {
	smallCalls int
	goroutines sync.WaitGroup

	mu       sync.Mutex       // guards the fields below, and usedAt and changed of each cached catalog
	cache    map[view]*cached // callers with different rules share no catalog
	isClosed bool
}

// cached is a catalog with a watch.
type cached struct {
	// free has capacity 1. It holds the catalog after the first scan, unless a page is using it.
	free      chan *catalog
	isScanned atomic.Bool
	stop      context.CancelFunc

	usedAt  time.Time
	changed map[string]bool // the names whose heads may be outdated
}

// NewLister returns a Lister, which the caller must close.
func NewLister() *Lister { return &Lister{smallCalls: smallCalls, cache: map[view]*cached{}} }

// Close ends the watches and scans, and waits for their goroutines.
func (l *Lister) Close() {
	l.mu.Lock()
	l.isClosed = true
	for _, k := range l.cache {
		k.stop()
	}
	l.mu.Unlock()
	l.goroutines.Wait()
}

// listing holds the entries that a caller may read.
type listing struct {
	entries               []entry
	isComplete, isPreview bool
}

// load scans the namespace, or uses its cached catalog.
func (l *Lister) load(ctx context.Context, r *Reader, q Query) (listing, error) {
	k := l.find(r.view())
	if k == nil {
		cat := newCatalog()
		if err := cat.scan(ctx, r.client, l.smallCalls); err != nil {
			return listing{}, err
		}
		if cat.isComplete {
			return listing{entries: cat.entries(), isComplete: true}, nil
		}
		k = l.add(ctx, r.client, r.view())
	}
	if q.AllowPreview && q.After.Name == "" && !k.isScanned.Load() {
		if found := preview(ctx, r, q).entries(); len(found) > 0 {
			return listing{entries: found, isPreview: true}, nil
		}
	}
	select {
	case cat := <-k.free:
		defer func() { k.free <- cat }()
		if err := l.update(ctx, r, k, cat); err != nil {
			return listing{}, err
		}
		return listing{entries: cat.entries(), isComplete: cat.isComplete}, nil
	case <-ctx.Done():
		return listing{}, ctx.Err()
	}
}

// find returns the cached catalog of a view, or nil.
func (l *Lister) find(v view) *cached {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.cache[v]
	if k != nil {
		k.usedAt = time.Now()
	}
	return k
}

// add caches an empty catalog and starts its watch, unless another page has done that.
func (l *Lister) add(ctx context.Context, c *client.Client, v view) *cached {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.cache[v]; k != nil {
		return k
	}
	k := &cached{free: make(chan *catalog, 1), usedAt: time.Now(), changed: map[string]bool{}}
	if l.isClosed {
		k.free <- newCatalog()
		return k
	}
	if len(l.cache) == maxCached {
		byUse := func(a, b view) int { return l.cache[a].usedAt.Compare(l.cache[b].usedAt) }
		oldest := slices.MinFunc(slices.Collect(maps.Keys(l.cache)), byUse)
		l.cache[oldest].stop()
		delete(l.cache, oldest)
	}
	ctx, k.stop = context.WithCancel(context.WithoutCancel(ctx)) // the values of ctx identify the caller
	l.cache[v] = k
	l.goroutines.Go(func() { l.watch(ctx, c, v, k) })
	return k
}

// watch records the changed agents. When the watch fails or exceeds a limit, it removes the catalog from
// the cache, and the next page scans again.
func (l *Lister) watch(ctx context.Context, c *client.Client, v view, k *cached) {
	// The scan must begin after the watch, or a change between the two would be missed.
	startScan := sync.OnceFunc(func() { l.goroutines.Go(func() { k.scan(ctx, c) }) })
	defer startScan()
	defer k.stop()
	for batch, err := range c.Watch(ctx, client.Kinds(headEvents...)) { // an idle watch yields empty batches
		if err != nil || !l.record(k, batch.Events) {
			break
		}
		startScan()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cache[v] == k {
		delete(l.cache, v)
	}
}

// scan makes the first scan. After an error, the next page continues the scan and reports the error.
func (k *cached) scan(ctx context.Context, c *client.Client) {
	cat := newCatalog()
	_ = cat.scan(ctx, c, maxCalls)
	k.isScanned.Store(true)
	k.free <- cat
}

// record marks the agents of events as changed, and reports whether the catalog is within its limits.
func (l *Lister) record(k *cached, events []hawser.Event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range events {
		if name := e.Name.Name; !k.changed[name] && !isServerPart(name) {
			k.changed[name] = true
		}
	}
	return len(k.changed) <= maxChanged && time.Since(k.usedAt) < maxIdle
}

// update completes the scan, and reads the changed agents. After an error, the next page continues.
func (l *Lister) update(ctx context.Context, r *Reader, k *cached, cat *catalog) error {
	if err := cat.scan(ctx, r.client, maxCalls); err != nil {
		return err
	}
	l.mu.Lock()
	names := slices.Collect(maps.Keys(k.changed))
	l.mu.Unlock()
	for _, name := range names {
		l.mark(k, name, false) // before the read, so that a change during the read marks the agent again
		a, err := r.show(ctx, name)
		if err != nil {
			l.mark(k, name, true)
			return err
		}
		cat.set(name, a)
	}
	return nil
}

func (l *Lister) mark(k *cached, name string, isChanged bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isChanged {
		k.changed[name] = true
	} else {
		delete(k.changed, name)
	}
}
