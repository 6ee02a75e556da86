// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package config reads configuration files and values in the forms that users write.
//
// It accepts text with a byte order mark or in UTF-16, as Windows editors and shells save it. It
// also removes the quotes, comments and white space that shells and env files leave in values, and
// quotes values for a shell.
package config
