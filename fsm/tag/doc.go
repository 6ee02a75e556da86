// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tag is the index that finds agents by their tags. It exists from [table.Level5] on.
//
// An agent's tags are those of its newest version. Package history updates the index in each command
// that changes them, including an import, so the index is always complete and archives omit it. A
// save that keeps the tags and the order writes no key.
//
// # Keys
//
// All keys begin with [table.PrefixTag], and each value is the agent's name:
//
//	a list ^order name    agent with a live version
//	d list name version   agent in the trash, with its newest version
//
// "list" is a digest of the namespace, a scope and the tag, and "name" is a digest of the name. Each
// tag of an agent is in two lists: one with the empty scope, and one whose scope is the first segment
// of the name. A query for a customer's chats thus skips that customer's runs.
//
// An agent that has lost tags is also in the lists that [Lost] names, for its lost and its current tags.
//
// The part of a key after the list is the agent's position. It is the same in all lists, so a query
// scans the list of its first tag, and checks each other tag with one read.
package tag
