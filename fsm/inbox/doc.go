// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package inbox delivers messages between agents: inboxes, and the sessions of those who send.
//
// A message reaches an inbox in one of two ways. [SendMessage] sends it in a session, where a
// sequence number tells a retry from a new message. Or a save emits the message atomically with its
// new version. A save consumes messages in the same way ([Inboxes.Move]). A consumed message is
// removed. An operator removes a message without a save by [DropMessage].
//
// Messages of a deleted agent stay until [Inboxes.Reclaim] has removed them, a few at a time. The
// package knows only the time of log entries. The leader lists expired sessions
// ([Inboxes.ExpiredSessions]) and proposes [ExpireSessions].
package inbox
