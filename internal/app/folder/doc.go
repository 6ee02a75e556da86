// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package folder is the client side of file: URLs. It is shared by the command line and by package
// client/folder. The Python and TypeScript packages implement the same protocol.
//
// A client runs
//
//	hawser __folder attach --base DIR [--existing] URL
//
// The command starts the folder's node unless it is running, prints one line of JSON and exits. The
// line is a [Node], or a [Problem] if the command has failed. A relative path is resolved against
// DIR. With --existing the command does not create a folder.
//
// The client then connects to [Node.Hold], sends Key and a newline, and must receive Reply and a
// newline. Both are random and change with every start of the node, so the exchange proves that the
// node is alive before the client sends the token anywhere. Neither side sends anything else. The
// node runs while any such connection is open. When the connection ends, the node is gone, and the
// client runs the command again.
//
// Released clients depend on this protocol: add to it, and never change it.
package folder
