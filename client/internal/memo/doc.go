// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package memo decodes and encodes a large JSON state at the cost of its changes.
//
// A [Tree] divides the JSON of a state into parts, such as the messages of a chat, and holds the decoded value
// of each part. [Decode] copies the value of each part whose text it finds again. [Encode] copies the text of
// each part whose value it finds again. encoding/json handles all other parts.
//
// A tree never changes a result, so it may belong to any version of any state:
//   - Its values come only from decoding, never from the program.
//   - The program gets copies, which share only immutable strings and time zones with those values.
//   - It holds no value of a type with its own JSON methods, because their results may vary.
//
// A tree is safe for concurrent use.
package memo
