// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package thread applies rollbacks, forks, deletes and undeletes to a LangGraph thread together
// with its subgraphs. The HTTP gateway and the command line both use it.
//
// A thread is an agent with the content type [ContentType]. Its subgraphs are the agents of that
// type one segment below it. Each function takes the operation on the thread's own agent as an
// argument, and only calls that operation for any other agent.
//
// An operation consists of several commands. A rollback, a fork and a delete change the thread's
// own agent last. An interrupted operation can therefore be repeated, and the subgraph versions
// that belong to a version of the thread are never newer than that version.
package thread
