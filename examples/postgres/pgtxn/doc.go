// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package pgtxn lets an agent change a PostgreSQL database and its own state in
// one transaction, through PREPARE TRANSACTION and COMMIT PREPARED.
//
//	p, err := pgtxn.New(ctx, pgtxn.Config{Client: c, Claim: own, Pool: pool, Work: work})
//	err = p.Participate(ctx) // until the claim is lost
//
// # Guarantees
//
// The changes that [Work] made in PostgreSQL become permanent if the transaction commits, and are
// undone if it aborts. This holds even if processes are killed, freeze or are replaced. It requires
// that PostgreSQL and a majority of the cluster come back with their disks, and that some process
// claims the agent. The work takes effect at most once for each transaction id, even if the id is
// reused after the cluster has forgotten it.
//
// # Limitations
//
// The two changes do not become visible at the same moment. The cluster decides, and the agent's
// new version becomes visible. PostgreSQL follows when the agent's owner learns of the decision or,
// if the owner was killed, when the next owner has claimed the agent. Until then readers see the
// old rows and writers wait, because the rows are locked from the vote to the end. A reader that
// needs both changes must wait until the transaction is done (hawser.TxnInfo.Done).
//
// Agents that lock the same rows can deadlock. Agent A holds the rows for a transaction that waits
// for the vote of agent B, while B must first finish an earlier transaction that needs those rows.
// There is no deadlock detection. An agent waits for a lock for Config.LockTimeout and then
// retries, until the transaction aborts at its deadline. Give each agent its own rows.
//
// A prepared transaction can no longer commit if an operator rolled it back by hand (ROLLBACK
// PREPARED), or if the database was restored from a backup without it. [Participant.Commit] detects
// that and does not acknowledge the commit. The loss of an already acknowledged commit goes
// undetected. If you promote an asynchronous standby that had not received the commit, the change
// is lost, unless the standby holds it as prepared: then it is committed again. To rule out this
// loss, replicate synchronously (synchronous_standby_names).
//
// A transaction that was prepared in another generation of the cluster is in doubt. The participant
// reports it and leaves the decision to a person. If an operator has resolved a transaction on the
// agent's behalf, the agent's next owner still commits or rolls back the prepared work as decided.
//
// Names of prepared transactions are unique across a server, so an agent can use only one database
// on each server.
//
// PostgreSQL refuses to prepare a transaction that used temporary tables, WITH
// HOLD cursors, LISTEN or NOTIFY.
//
// # Roles
//
// Only a superuser or the role that prepared a transaction can finish it. So every possible owner
// of the agent needs the same role, or the agent's transactions wait. If your logins change, as
// rotated credentials do, let them all assume one permanent role:
//
//	GRANT wallet TO wallet_monday, wallet_tuesday;
//	ALTER ROLE wallet_monday SET role = 'wallet';
//	ALTER ROLE wallet_tuesday SET role = 'wallet';
//
// # Poolers
//
// The package works through PgBouncer in transaction mode. The statements of [Work] do too if
// the pool sends them without names: default_query_exec_mode=exec in its connection string.
//
// # How it works
//
// The name of a prepared transaction contains the cluster, generation, transaction, agent and claim
// epoch ([hawser.PreparedID]). The decision records which epoch's vote was counted. So an owner
// that finds a prepared transaction learns its outcome from one linearizable read. If the
// transaction has the counted epoch, the owner commits it or rolls it back as decided, or leaves it
// alone while it is undecided. If it has an older epoch, it is void, and the owner rolls it back.
// An owner never touches what a newer owner has prepared, so a frozen owner does no harm when it
// resumes. Void transactions still hold locks, so the participant looks for leftovers at the start,
// every ten seconds, and before each prepare.
//
// With its work each transaction inserts a row into the table hawser_transactions. The row prevents
// a second execution. It also lets a commit that finds nothing prepared check whether the work was
// committed. You may delete the rows of transaction ids that will never be used again.
//
// [Participant.Participate] runs one goroutine, which looks for what is left
// over, and joins it before it returns.
package pgtxn
