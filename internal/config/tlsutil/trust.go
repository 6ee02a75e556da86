// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tlsutil

import (
	"crypto/tls"

	"github.com/hawserdb/hawser/internal/config"
)

// Trust returns a client TLS configuration that trusts the certificates in file, or the system
// roots if file is "system". It returns nil, meaning no TLS, if file is empty. The path is expanded
// by [config.InHome].
func Trust(file string) (*tls.Config, error) {
	switch file {
	case "":
		return nil, nil //nolint:nilnil // nil means no TLS
	case "system":
		return &tls.Config{MinVersion: tls.VersionTLS12}, nil
	}
	pool, err := Pool(config.InHome(file))
	if err != nil {
		return nil, err
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}
