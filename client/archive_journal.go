// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/sha256"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Limits of one RestoreJournal request.
const (
	maxRestoredEffects = 256
	maxRestoredBytes   = 128 << 10
)

// ArchivedJournal is the journal of an agent in an archive, as one of its versions sees it.
type ArchivedJournal struct {
	// Version is the number of that version if the archived agent is the agent that is being
	// restored, and otherwise 0.
	Version uint64
	// LastMessage is the highest message number that an effect can be named after.
	LastMessage uint64
	// Effects yields the effects. Of two effects with the same id, the first counts.
	Effects iter.Seq2[ArchivedEffect, error]
	// StepCommits holds the encoded step commits of the archive that belong to the version, at most 128 KiB
	// in total. The save gives them to the agent, which must have its archived name. They need feature
	// level 11.
	StepCommits [][]byte
}

// ArchivedEffect is an effect with its result.
type ArchivedEffect struct {
	hawser.Effect
	// Included is set if the version's state includes the outcome.
	Included bool
}

// RestoreJournal prepares the restore of a version from an archive. It adds the effects that the
// agent's journal lacks, and makes the agent's message numbers continue after the archived ones. The
// agent need not exist. After an error, the call can be repeated.
//
// Pass the returned option to the save of the archived state. That save counts as a rollback, and
// fails with hawser.ErrRefused if the journal was deleted in between.
func (a *Agent) RestoreJournal(ctx context.Context, j ArchivedJournal) (SaveOption, error) {
	if a.err != nil {
		return nil, a.err
	}
	from := &hawserv1.RestoredFrom{Version: j.Version}
	for effects, err := range batchEffects(j.Effects) {
		if err != nil {
			return nil, err
		}
		resp, err := hawserv1.NewEffectsClient(a.effectCall("restore journal", "")).RestoreJournal(ctx, &hawserv1.RestoreJournalRequest{
			Agent: wire.AgentToProto(a.id), Restored: from, LastMessage: j.LastMessage, Effects: effects, Generation: a.client.generation.Load(),
		})
		if err != nil {
			return nil, err
		}
		from = &hawserv1.RestoredFrom{Version: j.Version, Journal: resp.GetJournal()}
	}
	from.StepCommits = j.StepCommits
	return saveOption(func(o *saveOptions) { o.restored = from }), nil
}

// batchEffects yields the effects of each request, at least once. A piece has its own request.
func batchEffects(effects iter.Seq2[ArchivedEffect, error]) iter.Seq2[[]*hawserv1.ArchivedEffect, error] {
	return func(yield func([]*hawserv1.ArchivedEffect, error) bool) {
		var batch []*hawserv1.ArchivedEffect
		size := 0
		for e, err := range effects {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, m := range splitEffect(e) {
				weight := proto.Size(m)
				if m.GetPiece() != nil {
					weight = maxRestoredBytes
				}
				if len(batch) == maxRestoredEffects || len(batch) > 0 && size+weight > maxRestoredBytes {
					if !yield(batch, nil) {
						return
					}
					batch, size = nil, 0
				}
				batch, size = append(batch, m), size+weight
			}
		}
		yield(batch, nil)
	}
}

// splitEffect converts an effect to one message, or to one for each piece of a long result.
func splitEffect(e ArchivedEffect) (messages []*hawserv1.ArchivedEffect) {
	whole := e.Result
	if len(whole) <= maxRestoredBytes {
		return []*hawserv1.ArchivedEffect{{Effect: wire.EffectToProto(e.Effect), Included: e.Included}}
	}
	sum := sha256.Sum256(whole)
	for offset := 0; offset < len(whole); offset += maxRestoredBytes {
		e.Result = whole[offset:min(offset+maxRestoredBytes, len(whole))]
		piece := &hawserv1.EffectPiece{Offset: uint64(offset), Size: uint64(len(whole)), Sha256: sum[:]}
		messages = append(messages, &hawserv1.ArchivedEffect{Effect: wire.EffectToProto(e.Effect), Included: e.Included, Piece: piece})
	}
	return messages
}
