// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tlsutil

import (
	"crypto/tls"

	"github.com/hawserdb/hawser/internal/config"
)

// Trust returns what a client needs to trust the certificates in a file, or those of the
// system for "system". It is nil, which stands for plain text, for no file. The file may be
// one of the home directory, as [config.InHome] has it.
func Trust(file string) (*tls.Config, error) {
	switch file {
	case "":
		return nil, nil //nolint:nilnil // no TLS is an answer
	case "system":
		return &tls.Config{MinVersion: tls.VersionTLS12}, nil
	}
	pool, err := Pool(config.InHome(file))
	if err != nil {
		return nil, err
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}
