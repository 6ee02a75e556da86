// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package model contains only the model tests of agent.Run and Participate. The first runs randomly
// generated groups of agents on real nodes, and kills and freezes their processes. To run it for
// longer and with other agents:
//
//	TEST_SEED=7 go test ./client/internal/model -v -timeout 0 -model.time 1h
package model
