// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package peer is the port on which nodes talk to each other: one listener
// that carries Raft streams and the internal gRPC calls, both behind the
// cluster secret.
//
// # Who gets in
//
// A connection speaks TLS 1.3 with a certificate that each process makes for
// itself and nobody verifies: identity comes from the secret, not from a
// chain. Inside TLS:
//
//	dialer                                 acceptor
//	  hello (108 bytes)            ---->
//	                               <----     hello (108 bytes)
//	  proof (32 bytes)             ---->
//	                               <----     proof (32 bytes), verdict (1 byte)
//
//	proof = HMAC-SHA256(secret, role ‖ exported keying material ‖ dialer's hello ‖ acceptor's hello)
//
//	hello:  0        8        10     11    12           28        92        100        108
//	        | magic  | format | kind | 0   | cluster id | node id | boot id | reserved |
//
// A node may accept two secrets, for two reasons. During a rotation, the secret's file also holds
// the next secret ([Port.SetSecret]). And earlier builds derive a different secret from a file with
// a byte order mark or with text around the secret. The dialer first tries the secret that last
// worked with this acceptor, then the other secret. The first reserved byte of the acceptor's hello
// says that the acceptor reads files as this build does. If that byte is not set, the dialer first
// tries the secret that an earlier build would derive.
//
// The keying material ties a proof to one TLS session, so that it can be neither replayed nor
// relayed; the roles differ, so that it cannot be reflected. The dialer proves first: whoever lacks
// the secret gets the acceptor's hello and not one byte more. All messages before the proof have a
// fixed length and a deadline, and a bounded number of goroutines handle them. At that bound the
// port drops the oldest unfinished handshake, so that silent connections cannot lock out good
// peers.
//
// # What it may do then
//
// The cluster ids must be equal. A dialer without a cluster id (zero) may call only Promise and
// Join. A node without a cluster id serves only such dialers. A Raft stream is taken only from a
// node that AllowRaft knows. A holder of the secret can claim any node id: the secret makes peers
// trusted, and Raft does not defend against its own members.
//
// # Lines
//
// A [Line] is a connection that carries nothing. When a process dies, the kernel closes its lines,
// so the other end notices almost at once. The next dial shows whether the process is gone: the
// dial is refused, or answered with another boot id. A port holds at most 64 lines for other nodes,
// and drops the oldest line first.
//
// # Goroutines and failure
//
// A [Port] runs one accept loop, one goroutine for each unfinished handshake and
// each dial, and one for each line, at either end; [Port.Close] ends and joins
// them and closes every connection, including those that Raft or gRPC still hold.
// Failed handshakes are logged at most once a second, with the reason and the
// remote address and never with anything of the secret.
package peer
