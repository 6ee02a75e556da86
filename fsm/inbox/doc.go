// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package inbox delivers messages between agents. It stores inboxes and the sessions of senders.
//
// A message reaches an inbox in one of two ways. [SendMessage] sends it in a session, where a
// sequence number distinguishes a retry from a new message. Alternatively, a save emits the message
// atomically with its new version. A save consumes messages in the same way ([Inboxes.Move]), which
// removes them. An operator can remove a message without a save by using [DropMessage].
//
// From [table.Level7] on, a cut keeps a copy of its agents' pending messages (kept.go), from which a
// rollback restores their inboxes (rewind.go). A question is delivered again if a delete or such a
// rollback has removed both it and its answer (question.go).
//
// From [table.Level11] on, a save can send a question (nonblocking.go), the asker's history decides whether
// a question is withdrawn (withdrawal.go), and a question's session keeps its timeout (wait.go).
//
// Messages of a deleted agent remain until [Inboxes.Reclaim] has removed them, a few at a time. The
// package has no clock except the time of log entries. The leader lists expired sessions
// ([Inboxes.ExpiredSessions]) and proposes [ExpireSessions].
package inbox
