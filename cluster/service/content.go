// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	// bigState is the state size above which concurrent decompression is limited. A malicious
	// keyframe of 128 KiB can expand to 256 MiB.
	bigState = 1 << 20
	// maxUnpacking is the maximum number of big states decompressed concurrently. Each uses at most
	// 8 MiB.
	maxUnpacking = 8
)

// takeInline moves the data of an inline payload into command. It verifies the data unless the
// forwarding node already has.
func (s *Service) takeInline(ctx context.Context, b *Backend, command *history.Save, p *hawserv1.Payload) error {
	if p.GetParts() != 0 {
		return invalid("save", command.Agent, "the payload has parts; stream it")
	}
	if len(p.GetData()) > record.MaxInline {
		return invalid("save", command.Agent, "the payload has %d bytes, and more than %d are streamed", len(p.GetData()), record.MaxInline)
	}
	command.Content.CRC32C, command.Content.Data = p.GetCrc32C(), p.GetData()
	if isForwarded(ctx) {
		return nil
	}
	if command.Size > bigState {
		select {
		case s.unpacking <- struct{}{}:
			defer func() { <-s.unpacking }()
		case <-ctx.Done():
			return &hawser.Error{Code: hawser.CodeDeadline, Op: "save", Key: command.Agent.String(), Msg: "too many large states are being verified", Err: ctx.Err()}
		}
	}
	if command.Base != nil {
		return b.checkDelta(command)
	}
	return verifyKeyframe(command)
}

// verifyKeyframe decompresses and hashes an inline keyframe.
func verifyKeyframe(command *history.Save) error {
	content := command.Content
	if command.Size <= bigState {
		return payloadError(command, record.Verify(content, command.SHA256, hawser.MaxStateSize))
	}
	v, err := record.NewVerifier(content, hawser.MaxStateSize)
	if err != nil {
		return payloadError(command, err)
	}
	_, _ = v.Write(content.Data) // Finish returns the same error
	return payloadError(command, v.Finish(content.CRC32C, command.SHA256))
}

// checkDelta validates the delta in command as far as possible without its base. The delta must
// match its size and checksum, and must produce a state of the declared size from a base of the
// right size.
func (b *Backend) checkDelta(command *history.Save) error {
	err := command.Content.Check(record.MaxDelta)
	if err != nil {
		return payloadError(command, err)
	}
	base, err := b.baseSize(command)
	if err != nil {
		return payloadError(command, err)
	}
	size, err := delta.Check(command.Content.Data, base, hawser.MaxStateSize)
	if err == nil && uint64(size) != command.Size {
		err = &hawser.Error{Code: hawser.CodeCorrupt, Op: "delta", Msg: "makes a state of another size"}
	}
	return payloadError(command, err)
}

// baseSize returns the size of the base version of the delta in command. It uses this node's record
// of the version if there is one, and the size in the delta otherwise. The state machine checks
// later whether that version is the head.
func (b *Backend) baseSize(command *history.Save) (int64, error) {
	view, err := b.Machine.View()
	if err != nil {
		return 0, err
	}
	defer closeView(view)
	base, err := table.ReadVersion(view.Snap, new([]byte), command.Agent, command.Base.Number) // half the reads of view.Version
	if base != nil && base.SHA == command.Base.SHA256 {
		return int64(base.Size), nil
	}
	if err != nil && hawser.CodeOf(err) == hawser.CodeInternal {
		return 0, err
	}
	info, err := delta.Inspect(command.Content.Data)
	return info.BaseSize, err
}

// payloadError converts a corrupt or oversized payload error into an invalid request error. It
// returns nil and other errors unchanged.
func payloadError(command *history.Save, err error) error {
	switch hawser.CodeOf(err) { //nolint:exhaustive // only these two blame the payload
	case hawser.CodeCorrupt, hawser.CodeTooLarge:
		return invalid("save", command.Agent, "the payload is not what its size, checksum and SHA-256 say: %w", err)
	default:
		return err
	}
}
