// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
)

// kind is the purpose of a connection. The values are part of the wire protocol, so only append new
// ones.
type kind uint8

const (
	kindRaft kind = 1
	kindRPC  kind = 2
	kindLine kind = 3
)

// String returns the name of the kind.
func (k kind) String() string {
	switch k {
	case kindRaft:
		return "raft"
	case kindRPC:
		return "rpc"
	case kindLine:
		return "line"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// helloSize is the length of a hello in every format, so each side can read a whole hello before it
// knows whether it supports the format.
const (
	helloSize   = 108
	helloFormat = 1
	helloMagic  = "HAWSERpp"
)

// hello is the first message of each side, inside TLS.
type hello struct {
	kind     kind
	identity Identity
}

// encode returns the wire form. The identity's node id must be valid.
func (h hello) encode() [helloSize]byte {
	var b [helloSize]byte
	copy(b[0:8], helloMagic)
	binary.BigEndian.PutUint16(b[8:10], helloFormat)
	b[10] = byte(h.kind)
	copy(b[12:28], h.identity.ClusterID[:])
	copy(b[28:92], h.identity.NodeID)
	binary.BigEndian.PutUint64(b[92:100], h.identity.BootID)
	return b
}

// decodeHello decodes a hello. It ignores the reserved bytes, which later versions may use. The
// proof covers them like all other bytes.
func decodeHello(b [helloSize]byte) (hello, error) {
	if string(b[0:8]) != helloMagic {
		return hello{}, errNotHawser
	}
	if format := binary.BigEndian.Uint16(b[8:10]); format != helloFormat {
		return hello{}, fmt.Errorf("the other side speaks peer format %d, this binary format %d; run versions that understand each other", format, helloFormat)
	}
	h := hello{kind: kind(b[10])}
	if h.kind != kindRaft && h.kind != kindRPC && h.kind != kindLine {
		return hello{}, fmt.Errorf("unknown stream %s", h.kind)
	}
	copy(h.identity.ClusterID[:], b[12:28])
	name := b[28:92]
	end := bytes.IndexByte(name, 0)
	if end < 0 {
		end = len(name)
	}
	if strings.Trim(string(name[end:]), "\x00") != "" {
		return hello{}, fmt.Errorf("node id is not padded with zeros")
	}
	h.identity.NodeID = string(name[:end])
	h.identity.BootID = binary.BigEndian.Uint64(b[92:100])
	if err := checkNodeID(h.identity.NodeID); err != nil {
		return hello{}, err
	}
	return h, nil
}
