// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser"
)

const (
	// MaxNodeName is the max length of a node name in bytes.
	MaxNodeName = 48
	// MaxMembers is the max number of members of a cluster, including standbys.
	MaxMembers = 64
	// MaxInitialPeers is the max number of nodes that can bootstrap a cluster together.
	MaxInitialPeers = 15

	maxAddress = 256
	idSuffix   = 9 // "-" and 8 hex digits
)

// Address is a node's ID and the address of its peer port.
type Address struct {
	// ID is the ServerID, "name-xxxxxxxx".
	ID string `json:"id"`
	// Peer is host:port in the form that [CanonicalAddress] returns.
	Peer string `json:"peer"`
}

// CheckNodeName returns an error that matches hawser.ErrInvalid unless name is
// 1 to 48 bytes of lower-case letters, digits and '-', with no '-' at either end.
func CheckNodeName(name string) error {
	why := ""
	switch {
	case name == "":
		why = "is empty; set it with --name"
	case len(name) > MaxNodeName:
		name, why = name[:MaxNodeName]+"...", "is longer than 48 bytes"
	case name[0] == '-' || name[len(name)-1] == '-':
		why = "must not begin or end with '-'"
	default:
		for i := range len(name) {
			if !isNameByte(name[i]) {
				why = "must contain only a-z, 0-9 and '-'"
			}
		}
	}
	if why == "" {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "node name", Key: name, Msg: why}
}

func isNameByte(c byte) bool {
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-'
}

// CheckNodeID returns an error that matches hawser.ErrInvalid unless id is a
// node name, '-' and 8 lower-case hex digits.
func CheckNodeID(id string) error {
	name := NodeName(id)
	if name == "" || CheckNodeName(name) != nil {
		if len(id) > MaxNodeName+idSuffix {
			id = id[:MaxNodeName+idSuffix] + "..."
		}
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "node id", Key: id, Msg: "must be a node name followed by '-' and 8 hex digits"}
	}
	return nil
}

// NodeName returns the name in a ServerID, or "" if id does not look like one.
func NodeName(id string) string {
	cut := len(id) - idSuffix
	if cut <= 0 || id[cut] != '-' {
		return ""
	}
	for _, c := range []byte(id[cut+1:]) {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return ""
		}
	}
	return id[:cut]
}

// newNodeID generates the ServerID of a new data directory.
func newNodeID(name string) string {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails
	return name + "-" + hex.EncodeToString(b[:])
}

// CanonicalAddress returns the canonical form of host:port: a lower-case host, an IP address in its
// shortest form, and a plain port number. It returns an error that matches hawser.ErrInvalid if
// addr is not host:port or cannot be dialled (no host, an unspecified host, or port 0).
func CanonicalAddress(addr string) (string, error) {
	bad := func(why string) (string, error) {
		if len(addr) > maxAddress {
			addr = addr[:maxAddress] + "..."
		}
		return "", &hawser.Error{Code: hawser.CodeInvalid, Op: "peer address", Key: addr, Msg: why}
	}
	if len(addr) > maxAddress {
		return bad("is longer than 256 bytes")
	}
	host, portText, err := net.SplitHostPort(strings.TrimSpace(addr))
	if err != nil {
		return bad("is not host:port")
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return bad("needs a port from 1 to 65535")
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		ip = ip.Unmap()
		if ip.IsUnspecified() {
			return bad("is a wildcard address; use an address that other nodes can reach")
		}
		host = ip.String()
	} else if host = strings.ToLower(host); !isHostName(host) {
		return bad("has no valid host name or IP address")
	}
	return net.JoinHostPort(host, strconv.FormatUint(port, 10)), nil
}

func isHostName(host string) bool {
	for _, c := range []byte(host) {
		if !isNameByte(c) && c != '.' && c != '_' {
			return false
		}
	}
	return host != "" && host[0] != '-' && host[0] != '.'
}

// CheckAddress validates the ID and the peer address of a. The address must already be canonical.
func CheckAddress(a Address) error {
	if err := CheckNodeID(a.ID); err != nil {
		return err
	}
	canonical, err := CanonicalAddress(a.Peer)
	if err != nil {
		return err
	}
	if canonical != a.Peer {
		return fmt.Errorf("peer address %q is not in canonical form %q", a.Peer, canonical)
	}
	return nil
}
