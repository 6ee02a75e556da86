// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"reflect"

	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// Command is an operation of the state machine: a pointer to one of the types in commandTypes.
// Commands returned by [DecodeBatch] alias its argument. Optional methods describe everything else
// about a command; see [Treated], [audit.Noted] and [fieldLeveler].
type Command interface {
	// Fields encodes or decodes the command.
	table.Record
	// Apply changes the state, or rejects the command in the result's Err. A returned error stops
	// the replica.
	Apply(tx *table.Tx) (table.Result, error)
}

// commandKind is the first byte of an encoded command. The values are stored, so only append.
type commandKind uint8

// commandTypes maps each kind to the feature level that introduced the command and to its
// constructor. A new command must use the newest level.
var commandTypes = [...]struct {
	level uint32
	make  func() Command
}{
	1:  {1, newCommand[LeaderStart]},
	2:  {1, newCommand[RaiseLevel]},
	3:  {1, newCommand[history.Save]},
	4:  {1, newCommand[history.Delete]},
	5:  {1, newCommand[history.Reclaim]},
	6:  {1, newCommand[history.Rollback]},
	7:  {1, newCommand[history.Fork]},
	8:  {1, newCommand[history.Pin]},
	9:  {1, newCommand[history.Prune]},
	10: {1, newCommand[history.Replace]},
	11: {1, newCommand[history.Part]},
	12: {1, newCommand[history.ExpireUploads]},
	13: {1, newCommand[history.MarkBad]},
	14: {1, newCommand[history.SetRetention]},
	15: {1, newCommand[history.PruneTombstones]},
	16: {1, newCommand[history.ImportStart]},
	17: {1, newCommand[history.ImportItems]},
	18: {1, newCommand[history.ImportEnd]},
	19: {1, newCommand[history.ImportAbort]},
	20: {1, newCommand[TrimEvents]},
	21: {1, newCommand[claim.OpenLease]},
	22: {1, newCommand[claim.EndLease]},
	23: {1, newCommand[claim.Acquire]},
	24: {1, newCommand[claim.Release]},
	25: {1, newCommand[claim.EndClaim]},
	26: {1, newCommand[claim.Succeed]},
	27: {1, newCommand[twophase.BeginTxn]},
	28: {1, newCommand[twophase.VoteTxn]},
	29: {1, newCommand[twophase.DecideTxn]},
	30: {1, newCommand[twophase.AcknowledgeTxn]},
	31: {1, newCommand[twophase.ResolveTxn]},
	32: {1, newCommand[twophase.ForgetTxn]},
	33: {1, newCommand[twophase.SweepTxns]},
	34: {1, newCommand[inbox.OpenSession]},
	35: {1, newCommand[inbox.CloseSession]},
	36: {1, newCommand[inbox.ExpireSessions]},
	37: {1, newCommand[inbox.SendMessage]},
	38: {1, newCommand[cut.MakeCut]},
	39: {1, newCommand[cut.RollbackCut]},
	40: {1, newCommand[cut.DeleteCut]},
	41: {1, newCommand[history.SaveAll]},
	42: {1, newCommand[effect.BeginEffect]},
	43: {1, newCommand[effect.FinishEffect]},
	44: {1, newCommand[effect.ResolveEffect]},
	45: {1, newCommand[effect.ForgetEffects]},
	46: {1, newCommand[CheckDigest]},
	47: {1, newCommand[claim.SetHealth]},
	48: {1, newCommand[Note]},
	49: {1, newCommand[claim.ClaimFree]},
	50: {table.Level2, newCommand[Continue]},
	51: {table.Level2, newCommand[history.Remove]},
	52: {table.Level2, newCommand[history.Erase]},
	53: {table.Level2, newCommand[history.Expire]},
	54: {table.Level2, newCommand[access.AddToken]},
	55: {table.Level2, newCommand[access.EndTokens]},
	56: {table.Level2, newCommand[access.SetRule]},
	57: {table.Level2, newCommand[access.Enforce]},
	58: {table.Level2, newCommand[audit.Record]},
	59: {table.Level2, newCommand[audit.SetSettings]},
	60: {table.Level2, newCommand[quota.SetLimits]},
	61: {table.Level2, newCommand[quota.Count]},
	62: {table.Level2, newCommand[history.Undelete]},
	63: {table.Level2, newCommand[history.EmptyTrash]},
	64: {table.Level2, newCommand[ImportWork]},
	65: {table.Level3, newCommand[metric.Observe]},
	66: {table.Level3, newCommand[inbox.DropMessage]},
	67: {table.Level3, newCommand[alert.Set]},
	68: {table.Level4, newCommand[queue.Claim]},
	69: {table.Level4, newCommand[queue.Postpone]},
	70: {table.Level4, newCommand[queue.Serve]},
	71: {table.Level4, newCommand[queue.Unserve]},
	72: {table.Level4, newCommand[queue.Backfill]},
	73: {table.Level4, newCommand[history.SendCreating]},
	74: {table.Level4, newCommand[stream.Append]},
	75: {table.Level4, newCommand[stream.Expire]},
	76: {table.Level4, newCommand[stream.SetKey]},
	77: {table.Level4, newCommand[history.ReplaceFor]},
	78: {table.Level4, newCommand[history.EraseFor]},
	79: {table.Level5, newCommand[history.ResumeRetention]},
	80: {table.Level5, newCommand[queue.Admit]},
	81: {table.Level7, newCommand[txnlog.Configure]},
	82: {table.Level7, newCommand[txnlog.Trim]},
	83: {table.Level7, newCommand[twophase.ReportFailure]},
	84: {table.Level7, newCommand[history.RestoreJournal]},
	85: {table.Level8, newCommand[inbox.EvictSessions]},
	86: {table.Level8, newCommand[twophase.AcknowledgeUndo]},
	87: {table.Level8, newCommand[twophase.PermitCommit]},
	88: {table.Level11, newCommand[claim.ReportStepError]},
	89: {table.Level11, newCommand[history.SendTagging]},
	90: {table.Level11, newCommand[Separate]},
	91: {table.Level11, newCommand[twophase.SettleTxn]},
	92: {table.Level11, newCommand[queue.AwaitInbox]},
	93: {table.Level11, newCommand[queue.WakeSenders]},
}

func newCommand[T any, P interface {
	*T
	Command
}]() Command {
	return P(new(T))
}

// kinds maps each command type to its kind.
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

// Treated is implemented by commands that need special handling, which their [table.Traits]
// describe.
type Treated interface{ Traits() table.Traits }

// TraitsOf returns the traits of c.
func TraitsOf(c Command) table.Traits {
	if t, ok := c.(Treated); ok {
		return t.Traits()
	}
	return table.Traits{}
}
