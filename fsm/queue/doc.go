// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package queue maintains the index of due agents, from feature level 4 on.
//
// # The index is derived
//
// An agent's entry is a function of its newest labels, its inbox, its claim and the served prefixes.
// Every change to one of the first three calls [table.Tx.Touch], and the machine calls
// [Index.Refresh] after each command. No other command knows about the index, and archives do not
// contain it. An entry also remembers whether the last claim expired or was postponed.
//
// An agent with [hawser.LabelLease] also depends on that lease. The index lists such agents by lease,
// and the end of the lease touches them.
//
// An agent has an entry only while it is running or has a time at which it is due. The flag
// [table.AgentRecord].Indexed marks those agents, so other agents cost no read.
//
// A backfill indexes agents that no command has touched: all agents after an upgrade or an import,
// and the agents under a prefix after [Serve] or [Unserve]. The state records the pending backfills.
// The leader finds the outdated entries in a view ([Index.NextBackfill]) and proposes [Backfill].
//
// # Limits
//
// Each queue has a timeline of agents, ordered by due time. Agents with a limit wait in a lane
// instead, one lane per limit key and topic. Only the head of a lane is on the timeline, and only
// while its key is below its concurrency. A rate moves the head to a later time. A full key
// therefore costs the other keys nothing.
//
// A key has at most 64 lanes, which bounds the work of a refresh. Agents of further topics are on
// the timeline themselves, and [Claim] moves them back by a second if their key is full.
//
// From level 5 on, the head of a lane is listed no earlier than the lane's last grant, so keys take
// turns. Agents with a rate have a lane of their own, and a rate counts from the key's last start.
// An agent whose limit has a definition waits in a lane even if it has neither a concurrency nor a rate.
// From level 6 on, a granted agent keeps the times of its grant and its release, so that its key takes turns
// even if the lane was empty in between.
//
// # Changed limits
//
// From level 5 on, a queue also lists its waiting agents by [hawser.LabelLimitDefinition]. A [Claim]
// names the definitions of its caller and of the other workers. It takes agents with any other
// definition without waiting for their limits, so that the caller can save its own limit. A claim of an
// agent without the caller's definition counts under no limit, until [Admit] allows it.
//
// # Tenants
//
// From level 5 on, an identity that may write only a part of a queue's prefix cannot use the
// prefix's limits. The leader stores the limit key in its saves with a scope ([InScope]), so archives
// keep the separation. The index does not count its claims under any other limit.
//
// # After a restore
//
// Archives hold neither claims nor the times of grants. From level 5 on, a restored cluster therefore
// grants no agent with a concurrency limit for [RestoreGrace], and no agent with a rate for one
// interval of that rate. Both times move the heads of lanes, as a rate does. If a hold is extended,
// heads that are already on the timeline stay there until a [Claim] moves them.
//
// # Votes
//
// From level 9 on, these rules apply to the empty topic of a prefix that was served with [Serve].Votes:
//
//   - An unclaimed agent has a second entry, in the topic [hawser.TopicVotes], while it must vote or
//     acknowledge a decision.
//   - A claim from that topic is a vote claim. It counts under no limit, and its postponement or expiry
//     changes only the vote entry.
//   - The step entry is paused during a vote claim, and while an unclaimed agent is locked by its vote.
//   - A commit neither ends the backoff of a step, nor moves a due step back in its queue.
//
// # Half-full inboxes
//
// From level 10 on, a queue also lists its unclaimed agents whose inboxes are half full. After a grant to
// any other agent, a [Claim] takes the first of them that is due and within its limit. They take turns.
//
// # Full inboxes
//
// From level 11 on, an agent whose step was given up for a full inbox waits in a list of that inbox
// ([AwaitInbox]). Its step entry is paused, and its vote entry is not affected. The leader ends the wait
// when the inbox has room ([WakeSenders]). Archives hold no waits, so each such step is repeated once after
// a restore.
//
// # Keys
//
// All keys begin with [table.PrefixDueIndex]. "queue" is "ns 0 prefix 0 topic 0", and "limit" is
// "ns 0 prefix 0 key 0". "digests" is "ns 0" and 16 bytes each of the SHA-256 of the prefix and of the
// limit key, so that the records that outlast an agent keep no names.
//
//	a ns 0 name                 entry of an agent
//	b ns 0 prefix               pending backfill; ns is empty for the whole cluster
//	c queue time name           agent with a half-full inbox, by its turn
//	d queue def 0 time name     waiting agent, by the definition of its limit
//	i ns 0 name 0 time sender   agent that waits for the inbox of another
//	k digests                   claimed agents, rate and lanes of a limit key
//	l limit topic 0 time name   agent in a lane
//	m                           counters
//	q queue                     counts of a queue
//	s identity 0                number of prefixes that an identity has served
//	t queue time name           agent on the timeline
//	v ns 0 name                 vote entry of an agent
//	w lease 0 ns 0 name         agent that is due when the lease ends
//	x time digests              unused limit key, by the time at which its rate stops mattering
//	z queue time name           agent whose time was in the future when it was indexed
//
// The served prefixes of a namespace are one cached row under [table.PrefixServed].
package queue
