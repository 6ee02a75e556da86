// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package model holds the model test of agent.Run and no other code: random crews on real nodes,
// whose processes are killed and frozen. A longer run with other crews:
//
//	TEST_SEED=7 go test ./client/internal/model -v -timeout 0 -model.time 1h
package model
