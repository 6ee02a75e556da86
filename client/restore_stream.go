// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"errors"
	"io"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// initialPartsBuffer is the initial buffer size in bytes for content that arrives in parts.
const initialPartsBuffer = 8 * record.PartSize

// maxIncomingEffects limits the effects in one restore. A correct node never reaches it.
const maxIncomingEffects = 2 * hawser.MaxEffects

// restoreReceiver collects the response messages of a restore.
type restoreReceiver struct {
	header  *hawserv1.Header
	version hawser.Version
	stored  record.Chain
	// messages are the unconsumed messages in the agent's inbox.
	messages     []hawser.Message
	moreMessages bool
	// chain holds a keyframe and the deltas after it. If the field based is true, the client
	// already has an earlier version, and chain holds only the deltas after that version.
	chain []record.Content
	based bool
	// wantsDelta is set if the caller only joins the deltas that follow its version.
	wantsDelta bool
	// Large keyframes and deltas arrive in several parts. The field last is the index in the field chain of
	// the newest one that was split in this way. The field left is the number of its parts that
	// have not arrived yet.
	last int
	left uint32
	// effects are the effects that the node sent with the version.
	effects []hawser.Effect
	// err is set if the response is malformed, or no memory is available for it. A retry would
	// not help.
	err error
	// room is the budget from which the restore reserves memory for the state, or nil for no limit.
	// The function done releases the reservation.
	room flowcontrol.MemoryBudget
	done func(keeps bool)
}

// receive reads the stream to its end. At a malformed message it sets in.err and stops. It returns
// only errors of the stream itself.
func (in *restoreReceiver) receive(stream grpc.ServerStreamingClient[hawserv1.RestoreResponse], cl *call) error {
	for in.err == nil {
		m, err := stream.Recv()
		switch {
		case err != nil && in.header == nil:
			return unavailableIfEOF(err)
		case errors.Is(err, io.EOF) && in.left > 0:
			in.failf("%d parts are missing", in.left)
			return nil
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case in.header == nil:
			cl.headerArrived(m.GetHeader())
			in.begin(m)
			cl.fromCache = in.based
			cl.receiving(min(in.version.Size, hawser.MaxStateSize))
		}
		cl.at.countdown.step()
		if in.err == nil {
			in.add(m)
		}
	}
	return nil
}

func (in *restoreReceiver) begin(m *hawserv1.RestoreResponse) {
	in.header, in.version, in.stored = m.GetHeader(), wire.VersionFromProto(m.GetVersion()), wire.ChainFromProto(m.GetChain())
	if in.header == nil {
		in.header = &hawserv1.Header{}
	}
	in.messages, in.moreMessages = convert(m.GetMessages(), wire.MessageFromProto), m.GetMoreMessages()
	if in.based = m.GetKeyframe() == nil; !in.based {
		in.content(record.Keyframe, m.GetKeyframe(), record.MaxParts)
	}
	if in.room != nil && in.err == nil {
		in.done, in.err = in.reserve(in.memory())
	}
}

// reserve reserves memory from in.room. If the budget is too small, the error names the agent.
func (in *restoreReceiver) reserve(state, work int) (done func(keeps bool), err error) {
	done, err = in.room.ReserveRestore(state, work)
	if e, ok := errors.AsType[*hawser.Error](err); ok && e.Code == hawser.CodeTooLarge {
		return nil, &hawser.Error{Code: e.Code, Op: "restore", Key: in.version.Agent.String(), Msg: e.Msg}
	}
	return done, err
}

// memory returns the size of the state, and the extra bytes needed to rebuild the state.
func (in *restoreReceiver) memory() (state, work int) {
	if in.based && in.wantsDelta {
		// The joined delta holds the uncompressed literals, which never exceed the state.
		joined := int(min(in.version.Size, hawser.MaxStateSize))
		return joined, int(in.stored.DeltaBytes)
	}
	state, work = int(min(in.version.Size, hawser.MaxStateSize)), int(in.stored.DeltaBytes)
	if in.stored.Deltas > 1 {
		work += state // applying several deltas needs a second buffer for the state
	}
	if in.based {
		return state, work
	}
	keyframe := in.chain[0]
	if keyframe.Encoding != record.Raw || in.stored.Deltas > 0 { // an uncompressed keyframe without deltas needs no extra buffer
		work += int(in.stored.Keyframe)
	}
	if keyframe.Encoding != record.Raw && in.stored.Deltas == 1 {
		work += state // the keyframe is unpacked into a second buffer
	}
	return state, work + max(int(min(keyframe.Size, hawser.MaxStateSize))-state, 0)
}

// reserveIntermediates reserves the memory for the states between the keyframe and the version. Their sizes
// are known only when the deltas have arrived. The caller must call done after it has rebuilt the version.
func (in *restoreReceiver) reserveIntermediates() (done func(keeps bool), err error) {
	var excess int64
	for _, c := range in.chain {
		if in.room == nil || c.Kind != record.Delta {
			continue
		}
		if info, err := delta.Inspect(c.Data); err == nil { // the rebuild reports an invalid delta
			excess = max(excess, min(info.Size, hawser.MaxStateSize)-in.version.Size)
		}
	}
	if excess == 0 {
		return func(bool) {}, nil
	}
	return in.reserve(0, 2*int(excess)) // both buffers may grow to that size
}

// end releases the memory that was reserved for the restore. If keeps is true, the memory for the
// state itself stays reserved for the caller. end may be called on a nil pointer.
func (in *restoreReceiver) end(keeps bool) {
	if in != nil && in.done != nil {
		in.done(keeps)
		in.done = nil
	}
}

func (in *restoreReceiver) add(m *hawserv1.RestoreResponse) {
	for _, d := range m.GetDeltas() {
		in.content(record.Delta, d, record.MaxDelta/record.PartSize+1)
	}
	if len(m.GetPart()) > 0 {
		in.part(m.GetPart())
	}
	for _, e := range m.GetEffects() {
		if len(in.effects) == maxIncomingEffects {
			in.failf("the node sent more than %d effects", maxIncomingEffects)
			return
		}
		in.effects = append(in.effects, wire.EffectFromProto(e))
	}
}

// content appends a keyframe or delta to in.chain. The payload p either contains the data, or
// announces up to maxParts parts that will follow.
func (in *restoreReceiver) content(kind record.Kind, p *hawserv1.Payload, maxParts uint32) {
	switch {
	case in.left > 0:
		in.failf("a %s begins before the previous content is complete", kind)
		return
	case len(in.chain) == record.MaxChain || p.GetParts() > maxParts || p.GetParts() > 0 && len(p.GetData()) > 0:
		in.failf("unexpected %s of %d parts after %d contents", kind, p.GetParts(), len(in.chain))
		return
	}
	c, err := wire.ContentFromProto(p, kind == record.Delta)
	if err != nil {
		in.failf("%v", err)
		return
	}
	if c.Parts > 0 {
		in.last, in.left = len(in.chain), c.Parts
		c.Data = nil
	}
	in.chain = append(in.chain, c)
}

// part appends a received part to the keyframe or delta that is currently arriving in parts.
func (in *restoreReceiver) part(part []byte) {
	if in.left == 0 || len(part) > record.PartSize || in.left > 1 && len(part) < record.PartSize {
		in.failf("unexpected part of %d bytes with %d parts remaining", len(part), in.left)
		return
	}
	in.left--
	c := &in.chain[in.last]
	if len(c.Data)+len(part) > cap(c.Data) {
		// Double the buffer, up to the announced size. The announced size may be false, so allocate
		// all of it at once only if the memory budget has granted that much.
		size := int(c.Parts) * record.PartSize
		if in.done == nil {
			size = min(max(2*len(c.Data), initialPartsBuffer), size)
		}
		c.Data = append(make([]byte, 0, size), c.Data...)
	}
	c.Data = append(c.Data, part...)
}

func (in *restoreReceiver) failf(format string, args ...any) {
	if in.err == nil {
		in.err = hawser.Errorf(hawser.CodeCorrupt, "restore", "", format, args...)
	}
}

// state rebuilds the state from the chain. It starts from base if the node sent only deltas. The
// caller may keep the result.
func (in *restoreReceiver) state(base *cachedState) ([]byte, error) {
	if !in.based {
		return record.Materialise(in.chain, hawser.MaxStateSize)
	}
	if base == nil {
		return nil, &hawser.Error{Code: hawser.CodeCorrupt, Op: "restore", Msg: "the node sent no keyframe, although the request named no base version"}
	}
	if len(in.chain) == 0 {
		return bytes.Clone(base.state), nil
	}
	first := record.Content{
		Kind: record.Keyframe, Encoding: record.Raw, Size: uint64(len(base.state)),
		CRC32C: record.Checksum(base.state), Data: base.state,
	}
	return record.Materialise(append([]record.Content{first}, in.chain...), hawser.MaxStateSize)
}

// joinDeltas joins the deltas of the chain into one delta. base is the size of the version that they follow.
func (in *restoreReceiver) joinDeltas(base int64) ([]byte, error) {
	deltas := make([][]byte, len(in.chain))
	for i, c := range in.chain {
		var err error
		if deltas[i], err = c.Decode(record.MaxDelta); err != nil {
			return nil, err
		}
	}
	joined, ok, err := delta.Join(base, deltas, hawser.MaxStateSize)
	if err == nil && !ok {
		err = errors.New("the deltas are too large to be combined")
	}
	return joined, err
}
