// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/hawserdb/hawser"
)

// Command is the hidden command of the hawser program that attaches to folders and serves them.
const Command = "__folder"

// HandshakeTimeout limits the exchange of Key and Reply.
const HandshakeTimeout = 10 * time.Second

// Node describes the running node of a folder.
type Node struct {
	// Path is the absolute path of the folder.
	Path string `json:"path,omitempty"`
	// LockFile is a file that the node keeps open. If this path later names another file or none,
	// the folder has been moved or deleted.
	LockFile string `json:"lock_file,omitempty"`
	// Token authenticates the folder's owner.
	Token string `json:"token,omitempty"`
	PID   int    `json:"pid"`
	// URL is the address of the HTTP API, and Endpoint the address for Go clients.
	URL      string `json:"url"`
	Endpoint string `json:"endpoint"`
	// Hold is the address to which a client connects in order to keep the node running. Key and
	// Reply are the two messages that client and node exchange when that connection opens.
	Hold  string `json:"hold"`
	Key   string `json:"key"`
	Reply string `json:"reply"`
}

// Connect returns a connection that keeps the node running until it is closed. It fails if the node
// has exited, even if another program now listens on its port.
func (n Node) Connect(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.Hold)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	reply := make([]byte, len(n.Reply)+1)
	if _, err = io.WriteString(conn, n.Key+"\n"); err == nil {
		_, err = io.ReadFull(conn, reply)
	}
	switch {
	case !stop():
		return nil, ctx.Err()
	case err == nil && string(reply) == n.Reply+"\n":
		return conn, nil
	case err == nil:
		err = errors.New("another program uses the node's port")
	}
	_ = conn.Close()
	return nil, err
}

// Problem is an error in the form that the HTTP API uses.
type Problem struct {
	Code   string `json:"code"`
	Retry  string `json:"retry"`
	Detail string `json:"detail"`
}

// ProblemOf converts err. Only an error that matches hawser.ErrUnavailable is retryable.
func ProblemOf(err error) Problem {
	p := Problem{Code: "invalid", Retry: "never", Detail: err.Error()}
	if e, ok := err.(*hawser.Error); ok && e.Msg != "" { //nolint:errorlint // do not unwrap err, because the text that a wrapper adds would be lost
		p.Detail = e.Msg
	}
	switch {
	case errors.Is(err, hawser.ErrUnavailable):
		p.Code, p.Retry = "unavailable", "backoff"
	case errors.Is(err, hawser.ErrStorageFull):
		p.Code = "storage_full"
	}
	return p
}

// Err is the inverse of [ProblemOf].
func (p Problem) Err() error {
	code := hawser.CodeInvalid
	switch p.Code {
	case "unavailable":
		code = hawser.CodeUnavailable
	case "storage_full":
		code = hawser.CodeStorageFull
	}
	return &hawser.Error{Code: code, Msg: p.Detail}
}
