// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command authorities prints the public certificate authorities that Mozilla trusts, as a PEM file
// for the container image. The list comes from go.mod, not from this machine. So the same commit
// gives the same file, and no image trusts the private authorities of its builder.
package main

import (
	"encoding/pem"
	"fmt"
	"io"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const credit = "# From Mozilla's NSS, under the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/\n"

func main() {
	if err := write(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "authorities:", err)
		os.Exit(1)
	}
}

func write(w io.Writer) error {
	if _, err := io.WriteString(w, credit); err != nil {
		return err
	}
	for root := range bundle.Roots() {
		if root.Constraint != nil {
			continue // this authority is trusted only up to a date, which a PEM file cannot express
		}
		if err := pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			return err
		}
	}
	return nil
}
