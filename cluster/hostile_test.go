// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// rawConn is a connection to the client port that bypasses the client library.
type rawConn struct {
	net.Conn
	*http2.Framer
	t       *testing.T
	headers bytes.Buffer
	encoder *hpack.Encoder
}

func dialRaw(t *testing.T, address string) *rawConn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &rawConn{Conn: conn, Framer: http2.NewFramer(conn, conn), t: t}
	c.encoder, c.ReadMetaHeaders = hpack.NewEncoder(&c.headers), hpack.NewDecoder(4096, nil)
	_, err = io.WriteString(conn, http2.ClientPreface)
	if err = errors.Join(err, c.WriteSettings(), conn.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	return c
}

// begin sends the headers of a call. The node may have closed the connection already.
func (c *rawConn) begin(stream uint32, path string, more ...string) {
	c.headers.Reset()
	fields := []string{":method", "POST", ":scheme", "http", ":path", path, ":authority", "node", "content-type", "application/grpc", "te", "trailers"}
	for fields = append(fields, more...); len(fields) > 0; fields = fields[2:] {
		if err := c.encoder.WriteField(hpack.HeaderField{Name: fields[0], Value: fields[1]}); err != nil {
			c.t.Fatal(err)
		}
	}
	const frame = 16 << 10
	block := c.headers.Bytes()
	first := block[:min(len(block), frame)]
	block = block[len(first):]
	_ = c.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: first, EndHeaders: len(block) == 0})
	for len(block) > 0 {
		next := block[:min(len(block), frame)]
		block = block[len(next):]
		_ = c.WriteContinuation(stream, len(block) == 0, next)
	}
}

// status returns the gRPC status of a call. If the call ended without a status, it describes how
// the call ended.
func (c *rawConn) status() string {
	for {
		frame, err := c.ReadFrame()
		if err != nil {
			return "closed"
		}
		switch frame := frame.(type) {
		case *http2.MetaHeadersFrame:
			for _, f := range frame.Fields {
				if f.Name == "grpc-status" {
					return f.Value
				}
			}
		case *http2.RSTStreamFrame:
			return "reset"
		case *http2.GoAwayFrame:
			return "closed"
		}
	}
}

// message frames bytes as gRPC does.
func message(compressed byte, length uint32, body []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{compressed}, length), body...)
}

// Claim: a node rejects malformed calls before a handler sees them: other spellings of a path,
// services that are not for clients, endless headers, lengths and compressed messages that would
// need much memory, and invalid deadlines. The node still serves the next client.
func TestNode_HostileCalls(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	const show = hawserv1.State_Show_FullMethodName
	body, err := proto.Marshal(&hawserv1.ShowRequest{Agent: &hawserv1.Agent{Namespace: "default", Name: "a"}})
	if err != nil {
		t.Fatal(err)
	}
	good := message(0, uint32(len(body)), body)
	var bomb bytes.Buffer
	packer := gzip.NewWriter(&bomb)
	if _, err := packer.Write(make([]byte, 64<<20)); err != nil {
		t.Fatal(err)
	}
	if err := packer.Close(); err != nil {
		t.Fatal(err)
	}
	const notFound, invalid, exhausted, unimplemented, internal = "5", "3", "8", "12", "13"
	type call struct {
		path string
		more []string
		data []byte
		want string // the gRPC statuses, or the ways of ending without a status, that the test accepts
	}
	calls := map[string]call{
		"as it should be":  {show, nil, good, notFound},
		"long headers":     {show, []string{"x", strings.Repeat("x", 1<<20)}, good, "reset closed"},
		"many headers":     {show, strings.Split(strings.Repeat("x y ", 1<<14)+"x y", " "), good, "reset closed"},
		"4 GiB declared":   {show, nil, message(0, 1<<32-1, body), exhausted},
		"compressed bomb":  {show, []string{"grpc-encoding", "gzip"}, message(1, uint32(bomb.Len()), bomb.Bytes()), exhausted + " " + unimplemented},
		"no UTF-8":         {show, nil, message(0, 6, []byte{0x0a, 4, 0x12, 2, 0xff, 0xfe}), invalid + " " + internal},
		"negative timeout": {show, []string{"grpc-timeout", "-1S"}, good, internal + " " + invalid + " reset"},
		"endless timeout":  {show, []string{"grpc-timeout", "99999999999999999999H"}, good, internal + " " + invalid + " reset"},
	}
	for _, path := range []string{
		strings.TrimPrefix(show, "/"), "/" + show, strings.ToUpper(show), strings.ReplaceAll(show, ".", "%2e"), show + "/", strings.Replace(show, "/Show", "//Show", 1),
		"/hawser.v1.State/../hawser.v1.State/Show", "/hawser.v1.State/None", "/hawser.v1.None/Show", "/", peerpb.Peer_ReadCheckpoint_FullMethodName,
		"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "/grpc.channelz.v1.Channelz/GetServers",
	} {
		calls["path "+path] = call{path, nil, good, unimplemented}
	}
	for name, call := range calls {
		conn := dialRaw(t, c.Endpoint(0))
		conn.begin(1, call.path, call.more...)
		_ = conn.WriteData(1, true, call.data[:min(len(call.data), 16<<10)]) // the node may have closed the connection
		if got := conn.status(); !strings.Contains(" "+call.want+" ", " "+got+" ") {
			t.Errorf("%s: %s, want %s", name, got, call.want)
		}
	}
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x")); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

// Claim: a client that continuously starts calls and resets them at once does not keep other
// clients from saving. Method: one connection does so as fast as it can while a client saves.
func TestNode_RapidResets(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	conn := dialRaw(t, c.Endpoint(0))
	ended := make(chan int)
	go func() {
		for conn.status() != "closed" { // drain the responses, so that they do not fill the connection
		}
	}()
	go func() {
		for stream := uint32(1); ; stream += 2 {
			conn.begin(stream, hawserv1.Watch_Watch_FullMethodName)
			if err := conn.WriteRSTStream(stream, http2.ErrCodeCancel); err != nil {
				ended <- int(stream / 2)
				return
			}
		}
	}()
	for i := range 20 {
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte{byte(i)}, client.Overwrite()); err != nil {
			t.Errorf("save %d: %v", i, err)
		}
	}
	_ = conn.Close()
	if n := <-ended; n == 0 {
		t.Error("no call was reset")
	}
}

// written is a log buffer that is safe for concurrent use.
type written struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write implements io.Writer.
func (w *written) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(b)
}

func (w *written) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// Claim: tokens and the cluster secret appear in no log at any level, no metric, no error and no
// audit entry. Method: use valid and invalid tokens at the client and HTTP ports.
func TestAccess_SecretsAreShownNowhere(t *testing.T) {
	var log written
	c := hawsertest.StartCluster(t, 1, simtest.Alone, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}))
	root := guarded(t, c)
	admin := as(t, c, 0, root)
	reader := identity(t, admin, client.AccessRule{Identity: "reader", Role: "read", Namespace: "default"})
	secrets := map[string]string{"administrator's": root, "reader's": reader, "cut": reader[:len(reader)-3], "unknown": root[:len(root)-4] + "aaaa"}
	shown := map[string]string{}
	for name, token := range secrets {
		_, err := as(t, c, 0, token).Agent("a").Save(t.Context(), []byte("x"), client.Overwrite())
		shown["error for the "+name] = fmt.Sprint(err)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Node(0).HTTPAddr()+"/metrics", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		shown["metrics for the "+name] = string(page)
	}
	entries := 0
	for entry, err := range admin.Cluster().Audit(t.Context(), client.AuditQuery{}) {
		if err != nil {
			t.Fatal(err)
		}
		entries++
		shown["audit trail"] += fmt.Sprintln(entry)
	}
	shown["log"] = log.String()
	if entries == 0 || len(shown["log"]) < 1000 {
		t.Errorf("%d entries, %d bytes of log", entries, len(shown["log"]))
	}
	secret, err := os.ReadFile(c.Config(0).SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	_, secrets["cluster's"], _ = strings.Cut(strings.TrimSpace(string(secret)), ":")
	for where, text := range shown {
		for name, secret := range secrets {
			if strings.Contains(text, strings.TrimPrefix(secret, auth.TokenPrefix)) {
				t.Errorf("the %s secret is in the %s", name, where)
			}
		}
	}
}

// Claim: an owner whose token is revoked loses its agent: it cannot renew its lease, and another
// owner gets the agent.
func TestAccess_RevokedOwnerLosesItsClaim(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		admin := as(t, c, 0, guarded(t, c))
		rule := client.AccessRule{Identity: "owner", Role: "write", Namespace: "default", Prefix: "crew"}
		claim, err := as(t, c, 0, identity(t, admin, rule)).Agent("crew/a").Claim(t.Context(), client.TTL(time.Second))
		if err != nil {
			t.Fatal(err)
		}
		if err := admin.Access().RevokeTokens(t.Context(), "owner"); err != nil {
			t.Fatal(err)
		}
		next, err := admin.Agent("crew/a").Claim(t.Context()) // waits for the lease to expire
		if err != nil {
			t.Fatal(err)
		}
		if _, err := claim.Save(t.Context(), []byte("x"), client.Overwrite()); err == nil {
			t.Error("it saves as the owner")
		}
		if _, err := next.Save(t.Context(), []byte("y"), client.Overwrite()); err != nil {
			t.Error(err)
		}
	})
}

// Claim: out-of-range numbers and times are refused as invalid, and never wrap around.
func TestNode_ExtremeNumbers(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	agent := &hawserv1.Agent{Namespace: "default", Name: "a"}
	const most = 1<<64 - 1
	type call struct {
		want error
		do   func() error
	}
	calls := map[string]call{
		"restore the last version": {hawser.ErrNotFound, func() error {
			stream, err := hawserv1.NewStateClient(conn).Restore(t.Context(), &hawserv1.RestoreRequest{Agent: agent, Version: most})
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		}},
		"remove version 0": {hawser.ErrInvalid, func() error {
			_, err := hawserv1.NewStateClient(conn).RemoveVersions(t.Context(), &hawserv1.RemoveVersionsRequest{Agent: agent, Versions: []uint64{0}})
			return err
		}},
		"remove the last version": {hawser.ErrNotFound, func() error {
			_, err := hawserv1.NewStateClient(conn).RemoveVersions(t.Context(), &hawserv1.RemoveVersionsRequest{Agent: agent, Versions: []uint64{most}})
			return err
		}},
		"expect the last version": {hawser.ErrConflict, func() error {
			_, err := c.Client().Agent("a").Save(t.Context(), []byte("y"), client.ExpectVersion(most))
			return err
		}},
	}
	for name, ttl := range map[string]*durationpb.Duration{
		"no": nil, "a negative": durationpb.New(-time.Second), "a very short": durationpb.New(1), "an endless": {Seconds: 1 << 62},
	} {
		id := hawser.NewNonce()
		calls["a lease with "+name+" ttl"] = call{hawser.ErrInvalid, func() error {
			_, err := hawserv1.NewCoordinationClient(conn).OpenLease(t.Context(), &hawserv1.OpenLeaseRequest{Lease: id[:], Ttl: ttl, Instance: "i"})
			return err
		}}
		if ttl != nil && ttl.AsDuration() != 1 {
			calls["a token with "+name+" ttl"] = call{hawser.ErrInvalid, func() error {
				_, err := hawserv1.NewAccessClient(conn).CreateToken(t.Context(), &hawserv1.CreateTokenRequest{Id: id[:8], Sha256: make([]byte, 32), Identity: "i", Ttl: ttl})
				return err
			}}
		}
	}
	for name, call := range calls {
		if err := call.do(); !errors.Is(err, call.want) && !errors.Is(wire.FromStatus(err), call.want) {
			t.Errorf("%s: %v, want %v", name, err, call.want)
		}
	}
}
