// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: a dial to another port of a node, such as the client port, fails with an error that names
// the right port.
func TestGreetError_OfAnotherPort(t *testing.T) {
	ours, theirs := net.Pipe()
	go func() {
		defer func() { _ = theirs.Close() }()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		_, _ = io.WriteString(theirs, "HTTP/1.1 400 Bad Request\r\n\r\n")
	}()
	err := tls.Client(ours, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(t.Context()) //nolint:gosec // the test verifies no certificate
	_ = ours.Close()
	if err = greetError("127.0.0.1:7420", err); !errors.Is(err, hawser.ErrUnavailable) || !strings.Contains(err.Error(), "--peer-addr") {
		t.Errorf("got %v", err)
	}
}
