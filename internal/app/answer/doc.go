// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package answer sends a person's answer to a question in an agent's inbox, for the command line and
// the gateway. A person types text, and the asker expects the format of its question.
package answer
