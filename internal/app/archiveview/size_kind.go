// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// kind is a kind of record whose bytes are counted together.
type kind int

const (
	kindHistories kind = iota
	kindMessages
	kindEffects
	kindTransactions
	kindCuts
	kindSessions
	kindIndex
	kindOther
	kindCount
)

var kindNames = [kindCount]string{"histories", "messages", "effects", "transactions", "cuts", "sessions", "index", "other"}

// KindSize is the part of an archive that one kind of record takes.
type KindSize struct {
	Kind  string `json:"kind"`
	Bytes int64  `json:"bytes"`
	// Percent is the share of the whole archive.
	Percent float64 `json:"percent"`
}

// KindSizes returns the bytes of the selected agents by kind of record. For the zero selection they add up
// to the size of the archive: the kind "other" then has its header, trailer, policies, tokens and rules.
func (v View) KindSizes(ctx context.Context, s Selection) ([]KindSize, error) {
	if err := v.checkOverlap(s.Namespace, s.Prefix); err != nil {
		return nil, err
	}
	var sums [kindCount]int64
	var total int64
	for size, err := range v.historySizes(ctx, s, 0) {
		if err != nil {
			return nil, err
		}
		sums[kindHistories] += size.StoredBytes
		sums[kindIndex] += size.IndexBytes
		total += size.TotalBytes
	}
	err := v.eachShare(ctx, func(k kind, owner hawser.AgentID, bytes int64) error {
		if s.Contains(owner) {
			sums[k] += bytes
			total += bytes
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if s == (Selection{}) {
		sums[kindOther] += v.archive.Size() - total
	}
	sizes := make([]KindSize, kindCount)
	for k, bytes := range sums {
		sizes[k] = KindSize{kindNames[k], bytes, math.Round(1000*float64(bytes)/float64(v.archive.Size())) / 10}
	}
	return sizes, nil
}

// eachShare divides each work item evenly among its agents, and calls f with each share. The owner is zero
// for an item without agents.
func (v View) eachShare(ctx context.Context, f func(k kind, owner hawser.AgentID, bytes int64) error) error {
	var journalOwners []hawser.AgentID
	var inherited int64 // bytes of journals without an owner, which count for the fork that follows
	for sized, err := range v.archive.WorkSizes() {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		k, owners := classify(sized.Item)
		if _, isJournal := sized.Item.(*snapshot.Journal); isJournal {
			journalOwners = owners
		}
		if k == kindEffects {
			if journalOwners == nil {
				inherited += sized.Bytes
				continue
			}
			owners = journalOwners
			sized.Bytes += inherited
			inherited = 0
		}
		if len(owners) == 0 {
			owners = []hawser.AgentID{{}}
		}
		shares := divider{total: sized.Bytes, parts: int64(len(owners))}
		for _, owner := range owners {
			if err := f(k, owner, shares.next()); err != nil {
				return err
			}
		}
	}
	return nil
}

// divider divides a total into nearly equal parts, whose sum is exact.
type divider struct{ total, parts, rest int64 }

func (d *divider) next() int64 {
	d.rest += d.total
	share := d.rest / d.parts
	d.rest %= d.parts
	return share
}
