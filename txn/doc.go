// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package txn implements two-phase commit across agents as pure logic, without the cluster. It
// defines how a vote, a decision, a deadline or an acknowledgement changes a transaction.
//
//	          vote yes, others missing
//	            +----+
//	            |    v
//	Begin --> PENDING -- last vote yes --> COMMITTED -- all acknowledged --> done
//	            |    |                         ^
//	            |    +-- last vote yes, -------|---------+
//	            |        manual                | decide  |
//	            |                           PREPARED <---+
//	            | vote no, abort,              |
//	            | deadline                     | abort, deadline
//	            v                              |
//	         ABORTED <-------------------------+
//	            |
//	            +-- all that voted yes acknowledged --> done
//
// The protocol is presumed abort (Mohan, Lindsay, Obermarck: Transaction Management in the R*
// Distributed Database Management System, 1986). The coordinator's state is in the replicated log.
// The decision is a log entry, so it survives the loss of a coordinator, and a participant that
// voted yes can learn the outcome from any node.
//
// # Rules
//
// Votes and decisions are final. The entry with the last yes vote commits the transaction, unless
// the initiator asked to decide manually. A no vote, an abort before the decision, or the deadline
// aborts the transaction. Every operation on an undecided transaction first compares the deadline
// with the time of its log entry, never with a clock, so a late [Expire] only delays the
// notification of the abort. A yes vote binds the agent until the decision, even if the agent's
// owner changes.
//
// A vote that the leader holds in memory is not a vote in this sense, and can be withdrawn. It reaches
// this package only when a command stores it, or decides the transaction with it.
//
// [Step] has no access to a clock, other transactions or agents. The caller must ensure that the voter
// may write the agent. Before it stores a yes, it must also ensure that the transaction is first in the
// agent's queue. Step runs [Txn.Check] before and after each step, and checks that the step reverses no
// earlier step.
//
// # Stability
//
// Although the package can be imported, it is internal to the server, and its API may change in any
// version.
package txn
