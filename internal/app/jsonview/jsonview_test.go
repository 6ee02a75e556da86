// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

func encode(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Claim: in the JSON form of an empty response, a list or map is either empty or omitted, and never
// null.
func TestViews_HaveNoNull(t *testing.T) {
	for _, v := range []any{
		jsonview.OfAgent(hawser.Agent{Version: &hawser.Version{}}), jsonview.OfDifference(client.Diff{}), jsonview.OfStatus(client.Status{}),
		jsonview.OfCut(hawser.Cut{ByPrefix: true}), jsonview.OfRollbackReport(hawser.RollbackReport{Agents: []hawser.AgentRollback{{}}}),
		jsonview.OfHealth(hawser.InstanceHealth{}), jsonview.OfHolding(hawser.Holding{}), jsonview.OfMessage(hawser.Message{}),
		jsonview.OfRetention(client.EffectiveRetention{}), jsonview.OfTransaction(hawser.TxnInfo{}), jsonview.OfAnomalies(hawser.AgentFindings{}),
	} {
		if text := encode(t, v); strings.Contains(text, "null") {
			t.Errorf("%T is %s", v, text)
		}
	}
}

// Claim: an event's JSON form encodes the fence as a string, so that values above 2^53 stay exact,
// and encodes times in UTC.
func TestOfEvent(t *testing.T) {
	at := time.Date(2026, 1, 31, 9, 0, 0, 0, time.FixedZone("", 3600))
	text := encode(t, jsonview.OfEvent(hawser.Event{Time: at, Token: 1<<63 + 1}))
	if !strings.Contains(text, `"fence":"9223372036854775809"`) || !strings.Contains(text, `"time":"2026-01-31T08:00:00Z"`) {
		t.Errorf("the event is %s", text)
	}
}

// Claim: a payload is text if it is UTF-8 and base64 otherwise, and both give the same bytes back.
func TestPayload_RoundTrip(t *testing.T) {
	for data, want := range map[string]string{"": `{"payload":""}`, "é": `{"payload":"é"}`, "\xff": `{"payload_base64":"/w=="}`} {
		text := encode(t, jsonview.OfPayload([]byte(data)))
		var back jsonview.Payload
		if err := json.Unmarshal([]byte(text), &back); err != nil || text != want || !bytes.Equal(back.Data(), []byte(data)) {
			t.Errorf("%q is %s and comes back as %q, %v", data, text, back.Data(), err)
		}
	}
}
