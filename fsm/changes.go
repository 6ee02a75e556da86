// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Position returns the view's position in the change log, from which a later incremental backup can
// continue. It is zero below [table.Level4] and during an import, because no increment can continue
// a backup taken then.
func (v *View) Position() (snapshot.Position, error) {
	if v.State.Importing {
		return snapshot.Position{}, nil
	}
	p, err := table.NewestPosition(v.Snap)
	return snapshot.Position(p), err
}

// FirstChange returns the time of the first change after position since, or the zero time if nothing
// has changed or the change log does not contain the position.
func (v *View) FirstChange(since snapshot.Position) (at time.Time, err error) {
	_, err = table.ScanChanges(v.Snap, table.Position(since), func(_ []byte, time int64) bool {
		at = table.Unix(time)
		return false
	})
	return at, err
}

// Changes lists the keys that were written between an earlier position and a view. It is valid until
// the view is closed.
type Changes struct {
	v     *View
	pause func(context.Context, int64) error
	// From is the earlier position, and To is the position of the view.
	From, To snapshot.Position
	// keys holds the changed storage keys, sorted and grouped by their first byte. start is the
	// time of the first change.
	keys  map[byte][]string
	start int64
}

// Changes returns the changes after position since. It returns nil if the change log does not contain
// the position, because the position is too old or belongs to other data. Changes and [Changes.Write]
// call pause between short steps, with the number of bytes that they have read. pause must return an
// error only if ctx is done.
func (v *View) Changes(ctx context.Context, since snapshot.Position, pause func(context.Context, int64) error) (c *Changes, err error) {
	c = &Changes{v: v, pause: pause, From: since, keys: map[byte][]string{}}
	written, read := map[string]struct{}{}, int64(0)
	known, err := table.ScanChanges(v.Snap, table.Position(since), func(key []byte, time int64) bool {
		if len(written) == 0 {
			c.start = time
		}
		if _, ok := written[string(key)]; !ok {
			written[string(key)] = struct{}{}
		}
		if read += int64(len(key)); read < pauseBytes {
			return true
		}
		read = 0
		return pause(ctx, pauseBytes) == nil
	})
	if err != nil || !known || v.State.Importing || ctx.Err() != nil {
		return nil, cmp.Or(err, context.Cause(ctx))
	}
	for _, key := range slices.Sorted(maps.Keys(written)) {
		c.keys[key[0]] = append(c.keys[key[0]], key)
	}
	c.To, err = v.Position()
	return c, err
}

// HasAccess reports whether the tokens or rules have changed.
func (c *Changes) HasAccess() bool { return len(c.keys[table.AccessKey()[0]]) > 0 }

// AddAccess makes the increment contain the tokens and rules, if there are any, even if they have not
// changed.
func (c *Changes) AddAccess() error {
	access, err := c.v.ExportAccess()
	if key := table.AccessKey(); !access.IsZero() {
		c.keys[key[0]] = []string{string(key)}
	}
	return err
}

// Header returns the header for an increment with these changes. The argument at is the increment's
// creation time.
func (c *Changes) Header(at time.Time) increment.Header {
	info := c.v.Info()
	return increment.Header{
		ClusterID: info.ClusterID, Continues: info.Continues, Generation: info.Generation, Revision: info.Revision, CreatedAt: at, From: c.From, To: c.To,
		TxnLog: c.v.HasTxnLog(), Fences: c.v.HasFences(), Steps: c.v.HasSteps(),
	}
}

// pauseBytes is the amount of work after which [Changes.Write] pauses. Each record counts as
// recordBytes in addition to its size, because it takes a read of the engine.
const pauseBytes, recordBytes = 64 << 10, 256

// Write writes the changes to out as an increment. The argument at is the increment's creation
// time.
func (c *Changes) Write(ctx context.Context, out io.Writer, at time.Time) error {
	w, err := increment.NewWriter(out, c.Header(at))
	if err != nil {
		return err
	}
	paused, records := int64(0), int64(0)
	if err := c.export(ctx, func(key increment.Key, users []hawser.AgentID, items ...snapshot.Item) error {
		if err := w.Put(key, users, items...); err != nil {
			return err
		}
		read := w.RecordBytes() - paused
		if records++; read+records*recordBytes < pauseBytes {
			return nil
		}
		paused, records = w.RecordBytes(), 0
		return c.pause(ctx, read)
	}); err != nil {
		return err
	}
	return w.Close()
}

// export calls put with the records of an increment. Each record has the view's value of a changed
// key, so the cost depends only on the changes. export stops at the first error.
func (c *Changes) export(ctx context.Context, put increment.Put) error {
	emit := func(key increment.Key, users []hawser.AgentID, items ...snapshot.Item) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return put(key, users, items...)
	}
	changed := history.Changed{Start: c.start}
	cuts := c.v.Cuts()
	var journals []string
	for _, prefix := range slices.Sorted(maps.Keys(c.keys)) {
		var err error
		switch keys := c.keys[prefix]; prefix {
		case table.PrefixAgent, table.PrefixTombstone, table.PrefixChain, table.PrefixTrash, table.PrefixSegment:
			err = changed.Add(keys)
		case table.PrefixJournal:
			journals = keys
		case table.PrefixFloor, table.PrefixPolicy:
			err = eachKey(keys, emit, c.v.ExportChangedSetting)
		case table.PrefixInbox, table.PrefixSession:
			err = eachKey(keys, emit, cuts.Inboxes.ExportChanged)
		case table.PrefixTxn, table.PrefixPast:
			err = eachKey(keys, emit, cuts.Txns.ExportChanged)
		case table.PrefixTxnLogHeader, table.PrefixTxnLog:
			err = eachKey(keys, emit, txnlog.Archive{Tx: cuts.Tx}.ExportChanged)
		case table.PrefixKept:
			err = eachKey(keys, emit, cuts.Inboxes.ExportChangedKept)
		case table.PrefixStep:
			err = eachKey(keys, emit, cuts.Steps.ExportChanged)
		case table.PrefixCut:
			err = eachKey(keys, emit, cuts.ExportChanged)
		case table.AccessKey()[0]:
			err = c.exportAccess(emit)
		default:
			err = fmt.Errorf("increments cannot contain the changed keys with prefix %q; write a full backup", prefix)
		}
		if err != nil {
			return err
		}
	}
	owners, err := c.v.ExportChangedAgents(ctx, &changed, emit)
	if err != nil {
		return err
	}
	return cuts.Journals.ExportChanged(journals, owners, emit)
}

func eachKey(keys []string, put increment.Put, export func([]byte, increment.Put) error) error {
	for _, key := range keys {
		if err := export([]byte(key), put); err != nil {
			return err
		}
	}
	return nil
}

func (c *Changes) exportAccess(put increment.Put) error {
	access, err := c.v.ExportAccess()
	if err != nil {
		return err
	}
	var items []snapshot.Item
	_ = access.Each(func(item snapshot.Item) error { // the function returns no error
		items = append(items, item)
		return nil
	})
	return put(increment.AccessKey(), nil, items...)
}
