// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package webhook runs on the leader, and posts new signals (package fsm/signal) to a URL.
//
// The stored signals are the queue, so a receiver that is slow or away costs no memory and delays
// nothing else. A [Sender] marks signals as sent after the receiver has answered. So each signal
// that stays open arrives at least once, and twice if the leader fails in between.
//
// The URL may be a secret. No error or log line of this package contains a part of it.
//
// Package lead runs [Sender.Run], the only goroutine.
package webhook
