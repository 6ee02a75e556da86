// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth_test

import (
	"crypto/x509"
	"errors"
	"net/url"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/auth"
)

// Claim: a rule applies to one namespace and matches whole name segments. A rule covers a prefix
// only if it covers every agent under that prefix.
func TestRule_CoversWholeSegments(t *testing.T) {
	for _, test := range []struct {
		namespace, prefix string // the rule's namespace and prefix
		asked, name       string
		want              bool
	}{
		{"default", "crew", "default", "crew", true},
		{"default", "crew", "default", "crew/a", true},
		{"default", "crew/", "default", "crew/a", true},
		{"default", "crew", "default", "crew2", false},
		{"default", "crew", "default", "", false},
		{"default", "crew", "other", "crew", false},
		{"default", "crew/a", "default", "crew", false},
		{"default", "", "default", "anything", true},
		{"default", "", "default", "", true},
		{"default", "", "", "", false},
		{"", "", "default", "crew", true},
		{"", "", "", "", true},
	} {
		rule, err := auth.NewRule("ci", auth.Write, test.namespace, test.prefix)
		if err != nil {
			t.Fatal(err)
		}
		if got := rule.Covers(test.asked, test.name); got != test.want {
			t.Errorf("%v covers %q/%q = %v, want %v", rule, test.asked, test.name, got, test.want)
		}
	}
}

// Claim: each role includes the lower roles, and a rule applies only to its own identity.
func TestRules_DecideByRoleAndIdentity(t *testing.T) {
	rules := auth.NewRules([]auth.Rule{
		{Identity: "ci", Role: auth.Write, Namespace: "default", Prefix: "crew"},
		{Identity: "ci", Role: auth.Read, Namespace: "default"},
		{Identity: "root", Role: auth.Admin},
	})
	for _, test := range []struct {
		identity string
		need     auth.Role
		name     string
		want     bool
	}{
		{"ci", auth.Read, "crew/a", true},
		{"ci", auth.Write, "crew/a", true},
		{"ci", auth.Operate, "crew/a", false},
		{"ci", auth.Write, "shop", false},
		{"ci", auth.Read, "shop", true},
		{"root", auth.Operate, "shop", true},
		{"", auth.Read, "shop", false},
		{"c", auth.Read, "shop", false},
	} {
		if rule, got := rules.Decide(test.identity, test.need, "default", test.name); got != test.want {
			t.Errorf("%s as %s on %s = %v by %v, want %v", test.identity, test.need, test.name, got, rule, test.want)
		}
	}
	if n := testing.AllocsPerRun(100, func() { rules.Decide("ci", auth.Write, "default", "crew/a") }); n != 0 {
		t.Errorf("a decision allocates %v times", n)
	}
}

// Claim: the command suggested in a permission error creates the missing rule, whatever characters
// the names contain.
func TestRule_Grant(t *testing.T) {
	for want, rule := range map[string]auth.Rule{
		"hawser access grant ci write crew/a":                    {Identity: "ci", Role: auth.Write, Namespace: "default", Prefix: "crew/a"},
		"hawser access grant ci read":                            {Identity: "ci", Role: auth.Read, Namespace: "default"},
		"hawser access grant ci read crew --namespace prod":      {Identity: "ci", Role: auth.Read, Namespace: "prod", Prefix: "crew"},
		"hawser access grant ci operate --everywhere":            {Identity: "ci", Role: auth.Operate},
		"hawser access grant ci admin":                           {Identity: "ci", Role: auth.Admin},
		`hawser access grant 'a;b' read 'it'\''s $(here)'`:       {Identity: "a;b", Role: auth.Read, Namespace: "default", Prefix: "it's $(here)"},
		"hawser access grant ci@example.com read 'Müllers crew'": {Identity: "ci@example.com", Role: auth.Read, Namespace: "default", Prefix: "Müllers crew"},
	} {
		if got := rule.Grant(); got != want {
			t.Errorf("%v: %s, want %s", rule, got, want)
		}
	}
}

// Claim: NewRule rejects invalid and misleading rules.
func TestNewRule_RefusesNonsense(t *testing.T) {
	for _, test := range []struct {
		identity  string
		role      auth.Role
		namespace string
		prefix    string
	}{
		{"", auth.Read, "", ""},
		{"two words", auth.Read, "", ""},
		{"аdmin", auth.Read, "", ""}, // begins with a Cyrillic letter
		{"ci", auth.None, "", ""},
		{"ci", auth.Admin + 1, "", ""},
		{"ci", auth.Admin, "default", ""},
		{"ci", auth.Read, "", "crew"},
		{"ci", auth.Read, "Default", ""},
		{"ci", auth.Read, "default", "../crew"},
	} {
		if rule, err := auth.NewRule(test.identity, test.role, test.namespace, test.prefix); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("NewRule(%+v) = %v, %v, want invalid", test, rule, err)
		}
	}
}

// Claim: each new token is different, and HashToken rejects any text that is not in the token
// format.
func TestToken_HasOneForm(t *testing.T) {
	a, b := auth.NewToken(), auth.NewToken()
	first, ok := auth.HashToken(a)
	second, _ := auth.HashToken(b)
	if a == b || first == second || !ok {
		t.Errorf("tokens %q and %q must be valid and differ", a, b)
	}
	for _, bad := range []string{"", "hwt_", a[:len(a)-1], a + "a", "hwx_" + a[4:], " " + a} {
		if _, ok := auth.HashToken(bad); ok {
			t.Errorf("%q must not pass for a token", bad)
		}
	}
	for header, want := range map[string]string{"Bearer x": "x", "bearer x": "x", "Basic x": "", "Bearer": "", "Bearer ": ""} {
		if token, ok := auth.Bearer(header); ok != (want != "") || ok && token != want {
			t.Errorf("Bearer(%q) = %q, %v", header, token, ok)
		}
	}
}

// Claim: a client certificate yields the identity that users expect, and a node certificate yields
// no client identity.
func TestCertificateName_TakesTheFirstName(t *testing.T) {
	uri := func(s string) *url.URL {
		u, err := url.Parse(s)
		if err != nil {
			t.Fatal(err)
		}
		return u
	}
	for _, test := range []struct {
		certificate x509.Certificate
		want        string
	}{
		{x509.Certificate{URIs: []*url.URL{uri("hawser:client/ci")}, DNSNames: []string{"x"}}, "ci"},
		{x509.Certificate{URIs: []*url.URL{uri("spiffe://prod/ci")}}, "spiffe://prod/ci"},
		{x509.Certificate{DNSNames: []string{"ci.example", "x"}, EmailAddresses: []string{"a@b"}}, "ci.example"},
		{x509.Certificate{EmailAddresses: []string{"a@b"}}, "a@b"},
		{x509.Certificate{URIs: []*url.URL{uri("hawser:node/n1")}, DNSNames: []string{"n1"}}, ""},
		{x509.Certificate{}, ""},
	} {
		if got := auth.CertificateName(&test.certificate); got != test.want {
			t.Errorf("name = %q, want %q", got, test.want)
		}
	}
}
