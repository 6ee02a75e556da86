// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package peer implements the port on which nodes talk to each other. One listener carries Raft
// streams and the internal gRPC calls, both authenticated by the cluster secret.
//
// # Authentication
//
// A connection uses TLS 1.3 with a self-signed certificate that each process generates and that is
// never verified. Trust comes from the secret, not from a certificate chain. Inside TLS:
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
// During a rotation, a node accepts two secrets ([Port.SetSecret]). The dialer first tries the secret
// that last worked with this acceptor, and then the other one.
//
// The keying material binds a proof to one TLS session, so it can be neither replayed nor relayed.
// The roles differ, so it cannot be reflected. The dialer sends its proof first, so a client
// without the secret receives only the acceptor's hello. All messages before the proof have a fixed
// length and a deadline, and a limited number of goroutines handle them. At that limit the port
// drops the oldest unfinished handshake, so that silent connections cannot lock out valid peers.
//
// # Authorization
//
// The cluster IDs must be equal. A dialer with a zero cluster ID may call only Promise and Join,
// and a node with a zero cluster ID serves only such dialers. A Raft stream is accepted only from a
// node that AllowRaft allows. A holder of the secret can claim any node ID. The secret makes peers
// trusted, and Raft does not defend against its own members.
//
// # Liveness connections
//
// A [LivenessConn] is a connection that carries no data. When a process dies, the kernel closes its
// connections, so the other end notices almost immediately. The next dial shows whether the process
// is gone: it is refused, or answered with another boot ID. A port holds at most 64 such
// connections for other nodes, and drops the oldest first.
//
// # Goroutines and failures
//
// A [Port] runs one accept loop, one goroutine for each unfinished handshake, one at each end of
// a liveness connection, and one that monitors the gRPC connection to each member.
// A dial joins its own goroutines. [Port.Close] ends all of them, and closes every
// connection, including those that Raft or gRPC still hold. Failed handshakes are logged at most
// once per second, with the reason and the remote address. Logs never contain any part of the
// secret.
package peer
