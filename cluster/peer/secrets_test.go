// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
)

var rawSecret = append([]byte("\ufeff"), testSecret...)

func raw(_ *node, c *Config) { c.OtherSecret = rawSecret }

// old simulates a node of an earlier build with the given secret. It closes any connection that
// presents a different one.
func old(t *testing.T, secret []byte) string {
	t.Helper()
	return impostor(t, func([helloSize]byte) []byte {
		h := hello{kind: kindRaft, identity: Identity{ClusterID: testCluster, NodeID: "old"}}.encode()
		return h[:]
	}, func(x *transcript, proof []byte) []byte {
		if x.verify(secret, roleDialer, proof) != nil {
			return nil
		}
		p := x.prove(secret, roleAcceptor)
		return append(p[:], byte(verdictOK))
	})
}

// Claim: a node whose secret file has a byte order mark can connect, in both directions, with
// earlier builds that treat the mark as part of the secret, with nodes that have a clean file, and
// with nodes like itself. It also knows whether any node needs the raw form.
func TestPort_BothFormsOfTheSecret(t *testing.T) {
	a := start(t, "a", raw)
	for _, secret := range [][]byte{testSecret, rawSecret, testSecret} {
		a.book["old"] = old(t, secret)
		stream, err := a.Raft().Dial("old", 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.Close()
		if needed := a.OtherSecretNeeded(); needed != bytes.Equal(secret, rawSecret) {
			t.Errorf("the raw secret is needed: %v", needed)
		}
	}
	call := func(from, to *node, id string) {
		t.Helper()
		if _, err := from.knows(to).peer(t, id).Term(t.Context(), &peerpb.TermRequest{}); err != nil {
			t.Errorf("to %s: %v", id, err)
		}
	}
	good, like, behind := start(t, "good"), start(t, "like", raw), start(t, "behind", secret(string(rawSecret)))
	for id, other := range map[string]*node{"good": good, "like": like} {
		call(a, other, id)
		call(other, a, "a")
	}
	if a.OtherSecretNeeded() || like.OtherSecretNeeded() {
		t.Error("nobody needs the raw secret")
	}
	call(behind, a, "a")
	if !a.OtherSecretNeeded() {
		t.Error("a node has shown the raw secret")
	}
	a.Drop("behind")
	if a.OtherSecretNeeded() {
		t.Error("the node that needed the raw secret is gone")
	}
}

// Claim: a file yields the same secret however an editor or shell formatted it, along with the
// secret that an earlier build would derive.
func TestParseSecret_Forms(t *testing.T) {
	made := NewSecret()
	value, err := parseLine([]byte(made))
	if err != nil {
		t.Fatal(err)
	}
	phrase := "correct horse battery staple, and some more"
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(made + "\r\n") {
		utf16 = append(utf16, c, 0)
	}
	for text, want := range map[string]Secret{
		made + "\r\n":                        {Value: value},
		"\ufeff" + made + "\n":               {Value: value, Raw: []byte("\ufeff" + made)},
		"  " + made:                          {Value: value, Raw: []byte("  " + made)},
		"\n" + made:                          {Value: value},
		"\"" + made + "\"":                   {Value: value, Raw: []byte("\"" + made + "\"")},
		"SECRET=" + made + "\n":              {Value: value, Raw: []byte("SECRET=" + made)},
		string(utf16):                        {Value: value},
		phrase + " \n":                       {Value: []byte(phrase)},
		"\ufeff" + phrase:                    {Value: []byte(phrase), Raw: []byte("\ufeff" + phrase)},
		" " + phrase + "\u00a0":              {Value: []byte(phrase), Raw: []byte(" " + phrase + "\u00a0")},
		"\"" + made[:len(made)-1] + "\"":     {Value: []byte("\"" + made[:len(made)-1] + "\"")},
		" 0123456789abcdef0123456789abcde\n": {Value: []byte(" 0123456789abcdef0123456789abcde")},
	} {
		got, err := parseSecret([]byte(text))
		if err != nil || !bytes.Equal(got.Value, want.Value) || !bytes.Equal(got.Raw, want.Raw) {
			t.Errorf("%q: %q and %q, %v; want %q and %q", text, got.Value, got.Raw, err, want.Value, want.Raw)
		}
	}
}
