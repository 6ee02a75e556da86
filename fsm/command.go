// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"reflect"

	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/archive"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/commit"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/trail"
)

// Command is something that the machine does: a pointer to one of the command
// types of this package. Commands that came from [DecodeBatch] alias its
// argument.
type Command interface {
	// Fields names what the command says, as it is encoded.
	table.Record
	// Apply changes the state, or refuses to in the result. An error stops
	// the replica.
	Apply(tx *table.Tx) (table.Result, error)
}

// commandKind is the first byte of an encoded command: append only.
type commandKind uint8

const (
	kindLeaderStart commandKind = iota + 1
	kindRaiseLevel
	kindSave
	kindDelete
	kindReclaim
	kindRollback
	kindFork
	kindPin
	kindPrune
	kindReplace
	kindPart
	kindExpireUploads
	kindMarkBad
	kindSetRetention
	kindPruneTombs
	kindImportStart
	kindImportItems
	kindImportEnd
	kindImportAbort
	kindTrimEvents
	kindOpenLease
	kindEndLease
	kindAcquire
	kindRelease
	kindEndClaim
	kindSucceed
	kindBeginTxn
	kindVoteTxn
	kindDecideTxn
	kindAcknowledgeTxn
	kindResolveTxn
	kindForgetTxn
	kindSweepTxns
	kindOpenSession
	kindCloseSession
	kindExpireSessions
	kindSendMessage
	kindMakeCut
	kindRollbackCut
	kindDeleteCut
	kindSaveAll
	kindBeginEffect
	kindFinishEffect
	kindResolveEffect
	kindForgetEffects
	kindAudit
	kindSetHealth
	kindNote
	kindClaimFree
	kindContinue
	kindRemove
	kindErase
	kindExpire
	kindAddToken
	kindEndTokens
	kindSetRule
	kindEnforce
	kindRecord
	kindSetTrail
	kindSetLimits
	kindCount
	kindUndelete
	kindBury
	kindImportWork
	kindObserve
)

// commandTypes holds, by kind, the level that introduced a command and its maker. A
// new command is of the newest level, never of level 1.
var commandTypes = [...]struct {
	level uint32
	make  func() Command
}{
	kindLeaderStart:   {1, newCommand[LeaderStart]},
	kindRaiseLevel:    {1, newCommand[RaiseLevel]},
	kindSave:          {1, newCommand[history.Save]},
	kindDelete:        {1, newCommand[history.Delete]},
	kindReclaim:       {1, newCommand[history.Reclaim]},
	kindRollback:      {1, newCommand[history.Rollback]},
	kindFork:          {1, newCommand[history.Fork]},
	kindPin:           {1, newCommand[history.Pin]},
	kindPrune:         {1, newCommand[history.Prune]},
	kindReplace:       {1, newCommand[history.Replace]},
	kindPart:          {1, newCommand[history.Part]},
	kindExpireUploads: {1, newCommand[history.ExpireUploads]},
	kindMarkBad:       {1, newCommand[history.MarkBad]},
	kindSetRetention:  {1, newCommand[history.SetRetention]},
	kindPruneTombs:    {1, newCommand[history.PruneTombs]},
	kindImportStart:   {1, newCommand[history.ImportStart]},
	kindImportItems:   {1, newCommand[history.ImportItems]},
	kindImportEnd:     {1, newCommand[history.ImportEnd]},
	kindImportAbort:   {1, newCommand[history.ImportAbort]},
	kindTrimEvents:    {1, newCommand[TrimEvents]},
	kindOpenLease:     {1, newCommand[claim.OpenLease]},
	kindEndLease:      {1, newCommand[claim.EndLease]},
	kindAcquire:       {1, newCommand[claim.Acquire]},
	kindRelease:       {1, newCommand[claim.Release]},
	kindEndClaim:      {1, newCommand[claim.EndClaim]},
	kindSucceed:       {1, newCommand[claim.Succeed]},

	kindBeginTxn:       {1, newCommand[commit.BeginTxn]},
	kindVoteTxn:        {1, newCommand[commit.VoteTxn]},
	kindDecideTxn:      {1, newCommand[commit.DecideTxn]},
	kindAcknowledgeTxn: {1, newCommand[commit.AcknowledgeTxn]},
	kindResolveTxn:     {1, newCommand[commit.ResolveTxn]},
	kindForgetTxn:      {1, newCommand[commit.ForgetTxn]},
	kindSweepTxns:      {1, newCommand[commit.SweepTxns]},

	kindOpenSession:    {1, newCommand[inbox.OpenSession]},
	kindCloseSession:   {1, newCommand[inbox.CloseSession]},
	kindExpireSessions: {1, newCommand[inbox.ExpireSessions]},
	kindSendMessage:    {1, newCommand[inbox.SendMessage]},
	kindMakeCut:        {1, newCommand[cut.MakeCut]},
	kindRollbackCut:    {1, newCommand[cut.RollbackCut]},
	kindDeleteCut:      {1, newCommand[cut.DeleteCut]},

	kindSaveAll:       {1, newCommand[history.SaveAll]},
	kindBeginEffect:   {1, newCommand[effect.BeginEffect]},
	kindFinishEffect:  {1, newCommand[effect.FinishEffect]},
	kindResolveEffect: {1, newCommand[effect.ResolveEffect]},
	kindForgetEffects: {1, newCommand[effect.ForgetEffects]},

	kindAudit: {1, newCommand[Audit]},

	kindSetHealth: {1, newCommand[claim.SetHealth]},
	kindNote:      {1, newCommand[Note]},
	kindClaimFree: {1, newCommand[claim.ClaimFree]},
	kindContinue:  {table.Level2, newCommand[Continue]},
	kindRemove:    {table.Level2, newCommand[history.Remove]},
	kindErase:     {table.Level2, newCommand[history.Erase]},
	kindExpire:    {table.Level2, newCommand[history.Expire]},
	kindAddToken:  {table.Level2, newCommand[access.AddToken]},
	kindEndTokens: {table.Level2, newCommand[access.EndTokens]},
	kindSetRule:   {table.Level2, newCommand[access.SetRule]},
	kindEnforce:   {table.Level2, newCommand[access.Enforce]},
	kindRecord:    {table.Level2, newCommand[trail.Record]},
	kindSetTrail:  {table.Level2, newCommand[trail.SetTrail]},
	kindSetLimits: {table.Level2, newCommand[quota.SetLimits]},
	kindCount:     {table.Level2, newCommand[quota.Count]},
	kindUndelete:  {table.Level2, newCommand[history.Undelete]},
	kindBury:      {table.Level2, newCommand[history.Bury]},

	kindImportWork: {table.Level2, newCommand[archive.ImportWork]},

	kindObserve: {table.Level3, newCommand[metric.Observe]},
}

func newCommand[T any, P interface {
	*T
	Command
}]() Command {
	return P(new(T))
}

// kinds holds the kind of each type of command.
var kinds = func() map[reflect.Type]commandKind {
	kinds := make(map[reflect.Type]commandKind, len(commandTypes))
	for kind, known := range commandTypes {
		if known.make != nil {
			kinds[reflect.TypeOf(known.make())] = commandKind(kind)
		}
	}
	return kinds
}()

func kindOf(c Command) commandKind { return kinds[reflect.TypeOf(c)] }

// importable reports whether a command may be applied while an archive is
// being restored.
func importable(c Command) bool {
	switch c.(type) {
	case *LeaderStart, *RaiseLevel, *Audit, *trail.Record, *trail.SetTrail, *access.AddToken, *access.EndTokens, *access.SetRule, *access.Enforce,
		*history.ImportStart, *history.ImportItems, *history.ImportEnd, *history.ImportAbort, *archive.ImportWork:
		return true
	}
	return false
}
