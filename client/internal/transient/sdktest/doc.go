// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package sdktest checks the Go client against sdk/errortest/cases.json, with the errors of the
// SDKs of OpenAI, Anthropic and Google. It is a module of its own, so that no user gets those SDKs.
// Its tests need Node.js for the mock server.
package sdktest
