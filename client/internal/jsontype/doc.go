// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsontype describes how encoding/json treats a Go type: which fields it stores under which
// names, and which methods it calls.
//
// The rules are those of the Go release that built the program. From Go 1.27 on, encoding/json uses
// encoding/json/v2, which calls more methods and accepts more tags. The tests compare each rule with
// encoding/json itself.
//
// All functions are safe for concurrent use.
package jsontype
