// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxBallotBytes limits the state or the patch in one message, and maxBallotsBytes those of one request.
	maxBallotBytes  = 64 << 10
	maxBallotsBytes = 384 << 10
	// votingSlack is the time that a request of a voting session gets in addition to its wait.
	votingSlack = 10 * time.Second
)

// votingSession is the id of a voting session.
type votingSession [16]byte

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *votingSession) UnmarshalText(text []byte) error {
	if decoded, err := hex.AppendDecode(nil, text); err == nil && len(decoded) == len(v) {
		*v = votingSession(decoded)
		return nil
	}
	return fmt.Errorf("%.40q is not a session; send 32 random hex digits", text)
}

type exchangeVotesRequest struct {
	space
	lasting
	Session  votingSession `query:"session" required:"true" doc:"32 random hex digits; after any error, use new ones and attach again"`
	Sequence uint64        `query:"sequence" required:"true" doc:"the number of the request; 1 opens the session. A request ends the wait of its predecessor; handle the responses in order"`
	Wait     millis        `query:"wait_ms" doc:"how long to wait for a message, up to 10000; a session ends after 5 s without a request"`
	Instance string        `header:"Hawser-Instance" doc:"name of the voting process"`
	Body     struct {
		Messages []voterMessage `json:"messages,omitempty"`
	} `body:"options"`
}

// voterMessage is the JSON form of a hawserv1.VoterMessage.
type voterMessage struct {
	Type  string         `json:"type" required:"true" enum:"attach,detach,yes,no,failed" doc:"failed is no vote: the node asks again after a pause"`
	Agent string         `json:"agent" required:"true" exact:"true" doc:"in attach and detach without a fence, a served prefix"`
	Fence jsonview.Fence `json:"fence,omitempty" doc:"the fence of the claim; omitted for served agents without an owner"`
	Open  []openVote     `json:"open,omitempty" doc:"attach: the claim's undecided votes from earlier sessions, in order; each gets a done"`

	Ask    uint64  `json:"ask,omitempty" doc:"the ask that a yes, no or failed answers"`
	Base   uint64  `json:"base,omitempty" doc:"yes and no: the version to which the transaction was applied; each open yes with a state counts as one further version"`
	Reason string  `json:"reason,omitempty" doc:"no and failed: one line of at most 256 bytes"`
	Took   float64 `json:"took_ms,omitempty" doc:"the time that the agent needed to prepare, without waits"`

	State       []byte `json:"state_base64,omitempty" doc:"yes: the next state, up to 64 KiB; omit it and the patch to leave the state unchanged"`
	Patch       []byte `json:"patch_base64,omitempty" doc:"yes: a delta of up to 64 KiB from the base to the next state, which may have 8 MiB"`
	SHA256      string `json:"sha256,omitempty" doc:"the hash of the next state in hex; required with a patch"`
	Schema      string `json:"schema,omitempty"`
	ContentType string `json:"content_type,omitempty"`
}

type openVote struct {
	Ask     uint64 `json:"ask" required:"true"`
	Txn     string `json:"txn" required:"true"`
	Attempt uint64 `json:"attempt" required:"true"`
}

type exchangeVotesAnswer struct {
	Messages    []leaderMessage `json:"messages"`
	MachineTime time.Time       `json:"machine_time" doc:"the cluster's time"`
}

// leaderMessage is the JSON form of a hawserv1.LeaderMessage.
type leaderMessage struct {
	Type  string         `json:"type" enum:"ask,done,void,ready,refused" doc:"ask requests a vote on the state that the open votes would leave; done ends the oldest open vote; void withdraws an ask, all later asks and their votes; ready and refused answer an attach"`
	Agent string         `json:"agent" doc:"in ready and refused without a fence, the served prefix"`
	Fence jsonview.Fence `json:"fence,omitempty"`
	Ask   uint64         `json:"ask,omitempty" doc:"later asks have higher numbers"`

	Txn     string `json:"txn,omitempty"`
	Attempt uint64 `json:"attempt,omitempty" doc:"ask: the cluster's time of the transaction's arrival in Unix microseconds, or a lower number"`
	jsonview.Payload
	Deadline time.Time `json:"deadline_at,omitzero"`
	Head     uint64    `json:"head,omitempty" doc:"ask: the newest version that the node knew; ready: the newest version, if a transaction has created it"`
	Schema   string    `json:"schema,omitempty" doc:"ask without a fence: the schema of head"`
	Prefix   string    `json:"prefix,omitempty" doc:"ask without a fence: the served prefix whose worker is asked"`
	Whole    bool      `json:"whole,omitempty" doc:"ask: the vote must carry the whole state, and no patch"`
	Failures uint32    `json:"failures,omitempty" doc:"ask: the agent's earlier answers in this transaction that have failed"`

	Committed bool   `json:"committed,omitempty" doc:"done: the transaction has committed with this vote"`
	Version   uint64 `json:"version,omitempty" doc:"done: the version that the commit created"`
	Seen      seen   `json:"seen,omitzero" doc:"done: the Hawser-Seen value for the next write, if there is a version"`

	Code   string `json:"code,omitempty" doc:"refused: as in an error"`
	Detail string `json:"detail,omitempty"`
}

// exchangeVotes relays one request of a voting session. It makes one attempt, because a retry ends the session.
func (s *Server) exchangeVotes(ctx context.Context, in *exchangeVotesRequest) (*exchangeVotesAnswer, error) {
	r := &hawserv1.ExchangeVotesRequest{
		Namespace: in.client.Namespace(), Session: in.Session[:], Sequence: in.Sequence, Wait: durationpb.New(time.Duration(in.Wait)), Instance: in.Instance,
	}
	size := 0
	for i := range in.Body.Messages {
		m := &in.Body.Messages[i]
		if size += len(m.State) + len(m.Patch); size > maxBallotsBytes || len(m.State)+len(m.Patch) > maxBallotBytes {
			return nil, hawser.Errorf(hawser.CodeTooLarge, "vote", m.Agent, "a message may carry %d bytes of a state, and a request %d; send a larger state with PUT", maxBallotBytes, maxBallotsBytes)
		}
		converted, err := m.proto()
		if err != nil {
			return nil, err
		}
		r.Messages = append(r.Messages, converted)
	}
	ctx, end := s.untilClosing(ctx)
	defer end()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(in.Wait)+votingSlack)
	defer cancel()
	resp, err := s.transactions.ExchangeVotes(ctx, r)
	if err != nil {
		return nil, wire.FromStatus(err)
	}
	generation := hawser.Generation(resp.GetHeader().GetGeneration())
	return &exchangeVotesAnswer{
		Messages:    jsonview.All(resp.GetMessages(), func(m *hawserv1.LeaderMessage) leaderMessage { return viewLeaderMessage(m, generation) }),
		MachineTime: resp.GetHeader().GetMachineTime().AsTime(),
	}, nil
}

func (m *voterMessage) proto() (*hawserv1.VoterMessage, error) {
	out := &hawserv1.VoterMessage{Name: m.Agent, Fence: uint64(m.Fence)}
	ballot := &hawserv1.Ballot{Ask: m.Ask, Base: m.Base, Reason: m.Reason, Took: durationpb.New(time.Duration(m.Took * float64(time.Millisecond)))}
	out.Kind = &hawserv1.VoterMessage_Ballot{Ballot: ballot}
	switch m.Type {
	case "attach":
		open := jsonview.All(m.Open, func(v openVote) *hawserv1.OpenVote {
			return &hawserv1.OpenVote{Ask: v.Ask, Txn: v.Txn, Attempt: v.Attempt}
		})
		out.Kind = &hawserv1.VoterMessage_Attach{Attach: &hawserv1.VoterAttach{Open: open}}
	case "detach":
		out.Kind = &hawserv1.VoterMessage_Detach{Detach: &hawserv1.VoterDetach{}}
	case "yes":
		ballot.Kind = hawserv1.BallotKind_BALLOT_KIND_YES
		return out, m.addState(ballot)
	case "no":
		ballot.Kind = hawserv1.BallotKind_BALLOT_KIND_NO
	case "failed":
		ballot.Kind = hawserv1.BallotKind_BALLOT_KIND_FAILED
	default:
		return nil, invalid("type", fmt.Sprintf("is %.40q, expected attach, detach, yes, no or failed", m.Type))
	}
	return out, nil
}

// addState adds the next state of a yes to its ballot.
func (m *voterMessage) addState(ballot *hawserv1.Ballot) error {
	ballot.Schema, ballot.ContentType = m.Schema, m.ContentType
	switch {
	case m.State != nil && m.Patch != nil:
		return invalid("vote", "has both state_base64 and patch_base64; send one of them")
	case m.State != nil:
		ballot.Payload = wire.ContentToProto(record.EncodeKeyframe(m.State))
		ballot.Sha256 = new(sha256.Sum256(m.State))[:]
	case m.Patch != nil:
		hash, err := hex.DecodeString(m.SHA256)
		if err != nil || len(hash) != sha256.Size {
			return invalid("sha256", "must have 64 hex digits in a vote with a patch")
		}
		ballot.Payload = &hawserv1.Payload{Data: m.Patch, Base: &hawserv1.Base{Number: m.Base}}
		ballot.Sha256 = hash
	}
	return nil
}

func viewLeaderMessage(m *hawserv1.LeaderMessage, generation hawser.Generation) leaderMessage {
	out := leaderMessage{Agent: m.GetName(), Fence: jsonview.Fence(m.GetFence())}
	switch kind := m.GetKind().(type) {
	case *hawserv1.LeaderMessage_Ask:
		ask := kind.Ask
		out.Type, out.Ask = "ask", ask.GetAsk()
		out.Txn, out.Attempt, out.Payload = ask.GetTxn(), ask.GetAttempt(), jsonview.OfPayload(ask.GetPayload())
		out.Deadline, out.Head, out.Schema = ask.GetDeadline().AsTime(), ask.GetHead(), ask.GetSchema()
		out.Prefix, out.Whole, out.Failures = ask.GetPrefix(), ask.GetWhole(), ask.GetFailures()
	case *hawserv1.LeaderMessage_Done:
		out.Type, out.Ask = "done", kind.Done.GetAsk()
		out.Committed, out.Version = kind.Done.GetCommitted(), kind.Done.GetVersion()
		if out.Version != 0 {
			out.Seen = seen{generation, out.Version}
		}
	case *hawserv1.LeaderMessage_Void:
		out.Type, out.Ask = "void", kind.Void.GetAsk()
	case *hawserv1.LeaderMessage_Ready:
		out.Type, out.Head = "ready", kind.Ready.GetHead()
	case *hawserv1.LeaderMessage_Refused:
		problem := describe(&hawser.Error{Code: hawser.Code(kind.Refused.GetCode()), Msg: kind.Refused.GetMessage()})
		out.Type, out.Code, out.Detail = "refused", problem.Code, kind.Refused.GetMessage()
	}
	return out
}
