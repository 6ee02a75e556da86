// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type saveRequest struct {
	named
	writing
	claiming
	carrying
	tagging
	Instance    string `header:"Hawser-Instance" doc:"name of the saving process"`
	Labels      labels `header:"Hawser-Label" doc:"key=value, both percent-encoded; repeatable"`
	Schema      string `header:"Hawser-Schema" doc:"schema of the state, for later readers"`
	ContentType string `header:"Content-Type" doc:"media type of the state; returned when the state is restored"`
	Digest      digest `header:"Repr-Digest" doc:"the state's digest as sha-256=:BASE64:; the node rejects a state that does not match"`
	DeltaOf     string `header:"Hawser-Content-Type" doc:"media type of the state if the body is a delta. A body with Content-Type application/vnd.hawser.delta is a delta against the version in If-Match (internal/codec/delta/FORMAT.md)"`
	State       []byte `body:"state"`
}

// madeAnswer is the response that describes a new version.
type madeAnswer struct {
	version
	ETag etag `json:"-" header:"ETag"`
	Seen seen `json:"-" header:"Hawser-Seen"`
}

func made(a *client.Agent, v hawser.Version) *madeAnswer {
	return &madeAnswer{jsonview.OfVersion(v), etag(v.Number), seenBy(a)}
}

func (s *Server) save(ctx context.Context, in *saveRequest) (*madeAnswer, error) {
	ctx = in.applyTo(ctx)
	a := in.agent()
	isDelta := in.ContentType == deltaType
	options := []client.SaveOption{client.Labels(in.Labels), client.Schema(in.Schema), client.ReadBase(), client.ExpectSHA256(hawser.Hash(in.Digest))}
	if isDelta {
		base, isOne := in.Match.one()
		if !isOne || in.Digest == (digest{}) {
			return nil, invalid("delta", "requires If-Match with exactly one base version, and the Repr-Digest of the resulting state")
		}
		patched, err := in.patch(ctx, a, base, in.State, hawser.MaxStateSize)
		if err != nil {
			return nil, err
		}
		defer patched.Release()
		ctx = wire.AlreadyCounted(ctx) // by the read of the base
		in.State, in.ContentType, options = patched.State, in.DeltaOf, append(options, patched)
	}
	options = in.withTags(append(options, contentType(in.ContentType)))
	var v hawser.Version
	err := in.perform(ctx, s, hawser.RequestSave, a, func(writes []client.WriteOption) (err error) {
		v, err = a.Save(ctx, in.State, withWrites(writes, options...)...)
		return err
	})
	// The client has already hashed the state and compared the digest. Hash the state again only
	// after an error, to find out whether the digest was the cause.
	if hawser.CodeOf(err) == hawser.CodeInvalid && in.Digest != (digest{}) && sha256.Sum256(in.State) != in.Digest {
		if isDelta {
			return nil, needsWhole(a, "the state that results from the delta does not match Repr-Digest")
		}
		return nil, invalid("Repr-Digest", "does not match the SHA-256 of the body; nothing was saved")
	}
	if err != nil {
		return nil, err
	}
	return made(a, v), nil
}

// contentType returns the option that records a state's content type. It ignores
// application/x-www-form-urlencoded, which curl sends by default.
func contentType(declared string) client.SaveOption {
	if declared == "application/x-www-form-urlencoded" {
		declared = ""
	}
	return client.ContentType(declared)
}

type restoreRequest struct {
	named
	reading
	carrying
	encodedFilter
	Version   uint64  `query:"version" doc:"version number; default: the newest"`
	Labels    wanted  `query:"label" doc:"key=value: the newest version that has this label"`
	Match     *tags   `header:"If-Match" doc:"respond with 412 unless the version is one of these"`
	NoneMatch *tags   `header:"If-None-Match" doc:"respond with 304 if the version is one of these"`
	IfRange   *string `header:"If-Range" doc:"an ETag; Range is ignored unless the version matches"`
	Range     span    `header:"Range" doc:"bytes=0-65535: only these bytes of the state, with status 206; other forms are ignored"`
	Base      uint64  `query:"base" doc:"with base_sha256: a version that the caller has. The body may then be a delta against it, with the Content-Type application/vnd.hawser.delta (internal/codec/delta/FORMAT.md, format 0x10). Verify the SHA-256 of the result"`
	BaseHash  hexHash `query:"base_sha256" doc:"the SHA-256 of the version in base, in hex"`
}

// hasFilter reports whether the request selects its version by labels.
func (in *restoreRequest) hasFilter() bool { return len(in.Labels)+len(in.Encoded) > 0 }

// stateAnswer is a response with a state as its body and the version's metadata as headers.
type stateAnswer struct {
	ETag     etag      `header:"ETag"`
	Seen     seen      `header:"Hawser-Seen"`
	Digest   digest    `header:"Repr-Digest"`
	Labels   labels    `header:"Hawser-Label"`
	Tags     agentTags `header:"Hawser-Tag"`
	Order    uint64    `header:"Hawser-Order"`
	Schema   string    `header:"Hawser-Schema"`
	Resumes  uint64    `header:"Hawser-Resumes" doc:"after a rollback to a cut, the version from which the agent continues"`
	Instance string    `header:"Hawser-Instance"`
	Created  string    `header:"Hawser-Created"`
	Revision uint64    `header:"Hawser-Revision" doc:"the revision that the response reflects, for Hawser-Consistency in later reads; sent only with a state"`
	DeltaOf  string    `header:"Hawser-Content-Type" doc:"media type of the state if the body is a delta"`

	found     hawser.Version
	state     []byte
	delta     []byte // if not nil, the response contains this delta instead of the whole state
	unchanged bool
	part      span
}

// answerState checks If-Match and then If-None-Match against version v. It returns a response with
// the version's metadata, to which the caller adds the state.
func (s *Server) answerState(a *client.Agent, v hawser.Version, in *restoreRequest) (*stateAnswer, error) {
	if !in.Match.matches(v.Number) {
		return nil, unmet(a.ID(), v)
	}
	out := &stateAnswer{
		ETag: etag(v.Number), Digest: digest(v.SHA256), Labels: v.Labels, Schema: v.Schema, Instance: v.Instance,
		Created: v.CreatedAt.UTC().Format(time.RFC3339Nano), Tags: v.Tags, Order: v.Order, Resumes: v.Resumes, found: v,
		Seen: seenBy(a), unchanged: !in.NoneMatch.noneMatches(v.Number),
	}
	if keepsRange(in.IfRange, v.Number) {
		out.part = in.Range
	}
	if out.Seen == (seen{}) {
		out.Seen = seen{s.client.Generation(), v.Number}
	}
	return out, nil
}

// write implements writer.
func (a *stateAnswer) write(w http.ResponseWriter, r *http.Request) {
	if a.unchanged {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	if a.delta != nil {
		w.Header().Set("Content-Type", deltaType)
		send(w, r, http.StatusOK, a.delta)
		return
	}
	w.Header().Set("Content-Type", mediaType(a.found))
	if r.Method == http.MethodHead {
		w.Header().Set("Content-Length", fmt.Sprint(a.found.Size))
		return
	}
	status, part, ok := a.part.of(a.state)
	if !ok || a.found.Size > 0 && a.part.first >= a.found.Size { // use the size in the version's metadata, because the state itself may not have been restored
		w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", a.found.Size))
		w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
		return
	}
	if status == http.StatusPartialContent {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", a.part.first, int(a.part.first)+len(part)-1, len(a.state)))
	}
	send(w, r, status, part)
}

func mediaType(v hawser.Version) string { return cmp.Or(v.ContentType, "application/octet-stream") }

// find returns the version that a request selects, without its state.
func (s *Server) find(ctx context.Context, a *client.Agent, in *restoreRequest) (hawser.Version, error) {
	if !in.hasFilter() && in.Version == 0 {
		return s.findNewest(ctx, a, in)
	}
	if !in.hasFilter() {
		return a.ShowVersion(ctx, in.Version, in.Consistency.options()...)
	}
	if in.Version != 0 {
		return hawser.Version{}, invalid("label", "cannot be combined with version")
	}
	filter, err := in.with(in.Labels)
	if err != nil {
		return hawser.Version{}, err
	}
	options := filter.options()
	for _, o := range in.Consistency.options() {
		options = append(options, o)
	}
	for v, err := range a.Versions(ctx, options...) {
		if err != nil || v.State == hawser.VersionLive {
			return v, err
		}
	}
	return hawser.Version{}, &hawser.Error{Code: hawser.CodeNotFound, Op: "restore", Key: a.ID().String(), Msg: "no version has these labels"}
}

// findNewest returns the agent's newest version, without its state.
func (s *Server) findNewest(ctx context.Context, a *client.Agent, in *restoreRequest) (hawser.Version, error) {
	found, err := a.Show(ctx, in.Consistency.options()...)
	if err != nil {
		return hawser.Version{}, err
	}
	if found.Version == nil {
		deleted := &hawser.Error{Code: hawser.CodeNotFound, Op: "restore", Key: a.ID().String(), Msg: "the agent was deleted"}
		return hawser.Version{}, &seenError{deleted, seen{s.client.Generation(), found.Head}}
	}
	return *found.Version, nil
}

func (s *Server) headState(ctx context.Context, in *restoreRequest) (*stateAnswer, error) {
	a := in.agent()
	v, err := s.find(ctx, a, in)
	if err != nil {
		return nil, err
	}
	return s.answerState(a, v, in)
}

func (s *Server) restore(ctx context.Context, in *restoreRequest) (*stateAnswer, error) {
	if in.Base != 0 || in.BaseHash != (hexHash{}) {
		return s.restoreDelta(ctx, in)
	}
	if in.Range != (span{}) {
		if out, err := s.restoreRange(ctx, in); out != nil || err != nil {
			return out, err
		}
	}
	return s.restoreFrom(ctx, in, client.Checkpoint{}, false)
}

// restoreFrom restores a state. The restore is cheap if base is an earlier version of the agent. If
// callerHasBase is true and a delta from base is available, the response contains only that delta.
func (s *Server) restoreFrom(ctx context.Context, in *restoreRequest, base client.Checkpoint, callerHasBase bool) (*stateAnswer, error) {
	a := in.agent()
	var v hawser.Version
	if in.hasFilter() || in.Match != nil || in.NoneMatch != nil {
		var err error
		if v, err = s.find(ctx, a, in); err != nil {
			return nil, err
		}
		if out, err := s.answerState(a, v, in); err != nil || out.unchanged {
			return out, err
		}
	}
	options := []client.RestoreOption{client.WithoutMessages(), client.AtVersion(in.Version), client.FromBase(base)}
	if callerHasBase {
		options = append(options, client.DeltaFrom(base.Version))
	}
	if in.hasFilter() {
		options = append(options, client.AtVersion(v.Number))
	}
	for _, o := range in.Consistency.options() {
		options = append(options, o)
	}
	cp, err := a.Restore(ctx, options...)
	if err != nil {
		return nil, &seenError{err, seenBy(a)}
	}
	out, err := s.answerState(a, cp.Version, in) // check the preconditions again, because a concurrent save may have created a newer version
	if err != nil {
		return nil, err
	}
	out.state, out.delta, out.Revision = cp.State, cp.Delta, uint64(cp.Revision)
	return out, nil
}
