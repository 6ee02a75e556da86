// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package deflog

import "log/slog"

// Carrier lets [Of] find the logger of a type that embeds it, without adding an exported method to that type.
type Carrier struct{ logger *slog.Logger }

// Carry returns a Carrier of logger.
func Carry(logger *slog.Logger) Carrier { return Carrier{logger} }

func (c Carrier) carried() *slog.Logger { return c.logger }

// Of returns the logger of a value that embeds a [Carrier]. For any other value, it returns the default logger.
func Of(value any) *slog.Logger {
	if c, ok := value.(interface{ carried() *slog.Logger }); ok {
		return c.carried()
	}
	return New("")
}
