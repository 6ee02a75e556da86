// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package config reads configuration text and values in the forms that people write.
//
// It takes text as editors, shells and spreadsheets save it. Those of
// Windows mark it with a byte order mark, or write UTF-16.
//
// It reads settings as shells, files of variables and platforms write them, and writes
// them as a shell reads them.
package config
