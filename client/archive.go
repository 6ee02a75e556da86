// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// ExportStart describes an export. The node sends it before the items.
type ExportStart struct {
	// Generation and Revision identify the exported state. Time is the cluster time at that
	// revision.
	Generation hawser.Generation
	Revision   hawser.Revision
	Time       time.Time
	// Cluster is the id of the cluster.
	Cluster []byte
	// Agents is the number of agents in the export.
	Agents uint64
	// Last is the index of the last log entry that the export reflects. Committed is the highest
	// index that the node knows to be committed. Both are 0 without [LastCopy].
	Committed, Last uint64
	// Work is set if the export contains the agents' pending work after the agents; see
	// [Client.ExportAll]. An archive of these items must set the same flag in its header.
	Work bool
	// Access is set if the items begin with tokens and rules; see [WithAccess]. The archive's
	// header must set the same flag. AccessWithheld is set if they were omitted because the caller
	// is not an administrator.
	Access, AccessWithheld bool
	// Continues is the id of the cluster that this cluster replaced, if any.
	Continues []byte
	// Position identifies the exported state for [ChangesSince]. It is empty unless the export contains
	// all namespaces, was requested with [WithAccess], and the cluster supports increments.
	Position []byte
	// Incremental is set if the export contains only changes. The items are then consecutive pieces of
	// an increment file, and Agents is 0.
	Incremental bool
}

// Export streams the full histories of agents as of one revision. It exports the agents under
// prefix in namespace, or all namespaces if namespace is empty.
//
// Export calls start once, and then calls items with encoded archive items in order. The callback
// may retain the items. If either callback returns an error, Export stops and returns that error.
// The items are only the body of an archive, and are complete only if Export returns nil.
//
// Export retries on other nodes until it calls start. After that, only ctx limits its duration, and
// any error is final.
func (c *Client) Export(ctx context.Context, namespace, prefix string, start func(ExportStart) error, items func([][]byte) error, opts ...ReadOption) error {
	return c.export(ctx, &hawserv1.ExportRequest{Namespace: namespace, Prefix: prefix}, start, items, opts)
}

// ExportAll is like [Client.Export], but also streams the agents' pending work if the node supports
// that: unconsumed messages, effects and step commits and, for whole namespaces, sender sessions,
// transactions, cuts and transaction logs. Only ExportAll names the transaction of each version, and
// records whether each agent is fenced and from which cluster id the idempotency keys are derived.
func (c *Client) ExportAll(ctx context.Context, namespace, prefix string, start func(ExportStart) error, items func([][]byte) error, opts ...ReadOption) error {
	return c.export(ctx, &hawserv1.ExportRequest{Namespace: namespace, Prefix: prefix, Work: true, TransactionLog: true, Fences: true, Steps: true}, start, items, opts)
}

// OnExportProgress makes an export call f for each message from the node. While the node prepares a long
// history, it sends messages without items. Other reads ignore the option.
func OnExportProgress(f func()) ReadOption {
	return readOption(func(o *readOptions) { o.onMessage = f })
}

// countTime is the extra time that an export gets for its first step, counting the agents. A busy
// node needs this long for a million agents.
const countTime = 5 * time.Second

func (c *Client) export(ctx context.Context, req *hawserv1.ExportRequest, start func(ExportStart) error, items func([][]byte) error, opts []ReadOption) error {
	o := showOptions(opts)
	req.Read, req.Access, req.Since, req.Imported, req.Extended = o.proto(), o.access, o.since, o.imported, true
	key := req.GetNamespace() + "/" + req.GetPrefix()
	cl := c.readAnywhere("export", key)
	cl.workTime = countTime
	started, complete := false, false
	for m, err := range follow(ctx, cl, hawserv1.NewArchiveClient(cl).Export, req) {
		if err == nil && o.onMessage != nil {
			o.onMessage()
		}
		if err == nil && !started {
			started = true
			err = start(exportStart(m))
		}
		if err == nil && len(m.GetItems()) > 0 {
			err = items(m.GetItems())
		}
		if err != nil {
			return err
		}
		complete = m.GetComplete()
	}
	if !complete {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "export", Key: key, Msg: "the node ended the stream before the archive was complete"}
	}
	return nil
}

func exportStart(m *hawserv1.ExportResponse) ExportStart {
	h := m.GetHeader()
	return ExportStart{
		Generation: hawser.Generation(h.GetGeneration()), Revision: hawser.Revision(h.GetRevision()),
		Time: h.GetMachineTime().AsTime(), Cluster: h.GetClusterId(), Agents: m.GetAgents(),
		Committed: m.GetCommittedIndex(), Last: m.GetLastIndex(), Work: m.GetWork(),
		Access: m.GetAccess(), AccessWithheld: m.GetAccessWithheld(), Continues: h.GetContinues(),
		Position: m.GetPosition(), Incremental: m.GetIncremental(),
	}
}

// ImportStart identifies an archive and describes its contents.
type ImportStart struct {
	// Archive is the SHA-256 of the archive. It identifies the import.
	Archive hawser.Hash
	// Generation and Revision are those of the archive. The cluster continues with higher values.
	Generation hawser.Generation
	Revision   hawser.Revision
	// Agents and Versions are the numbers of agents and versions in the items.
	Agents, Versions uint64
	// Work is set if the items include the agents' pending work.
	Work bool
	// Hold leaves the import unfinished, so that the caller can check it with [OfImport] before the
	// cluster serves clients. To complete the import, call Import again without Hold, and with only the
	// tokens and rules as its items.
	Hold bool
	// Cluster is the id of the cluster that wrote the archive, or zero if it is unknown.
	Cluster [16]byte
	// KeepKeys gives effects the idempotency keys of that cluster as soon as the import is complete. Set
	// it if [Client.Continue] will follow.
	KeepKeys bool
}

// Imported counts the agents and versions that an import created.
type Imported struct {
	Agents, Versions uint64
	// Held is set if the import is unfinished because of [ImportStart].Hold. It is not set if an
	// earlier call has completed the import.
	Held bool
}

// Import fills an empty cluster with the encoded items of an archive, in order. An item must not be
// modified after it is yielded. Until the import is complete, the cluster rejects all other reads
// and writes. Only ctx limits its duration.
//
// If items yields an error, Import stops and returns that error. Import does not retry once it has
// started to read items. After any other error, call it again with the same archive to resume. The
// error matches hawser.ErrOutcomeUnknown if the import may be complete. Repeating the call resolves
// that too, even if the cluster has been written to since.
func (c *Client) Import(ctx context.Context, start ImportStart, items iter.Seq2[[]byte, error]) (Imported, error) {
	var resp *hawserv1.ImportResponse
	var broken, refused error // broken is an error from the node, and refused is an error from the items iterator
	var ended bool            // true if the node may have received the whole archive
	cl := c.change("import", "")
	cl.risk.creates, cl.shape = true, listens
	err := cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
		stream, err := hawserv1.NewArchiveClient(cl).Import(ctx)
		if err != nil {
			return nil, err
		}
		cl.listening()
		i := importStream{stream: stream}
		resp, broken = i.run(start, items)
		if broken != nil && !i.taken {
			return nil, broken
		}
		refused, ended = i.itemErr, i.ended
		return resp.GetHeader(), nil
	})
	switch {
	case err != nil:
		return Imported{}, err
	case refused != nil:
		return Imported{}, refused
	case broken != nil && ended && classify(broken, true).executed:
		return Imported{}, &hawser.Error{
			Code: hawser.CodeOutcomeUnknown, Op: "import",
			Msg: "the import may have completed; retry with the same archive to find out", Err: joinCause(ctx.Err(), wire.FromStatus(broken)),
		}
	case errors.Is(wire.FromStatus(broken), hawser.ErrRefused):
		return Imported{}, wire.FromStatus(broken) // a retry would be rejected too
	case broken != nil:
		return Imported{}, &hawser.Error{
			Code: hawser.CodeOf(wire.FromStatus(broken)), Op: "import",
			Msg: "the import is incomplete; retry with the same archive", Err: joinCause(ctx.Err(), wire.FromStatus(broken)),
		}
	}
	return Imported{Agents: resp.GetAgents(), Versions: resp.GetVersions(), Held: resp.GetHeld()}, nil
}

// Continue declares this cluster the replacement of another cluster, whose id is given as 32 hex
// digits, as in [Status].ClusterID. Clients of the other cluster, which would otherwise avoid this
// one, then switch to it permanently. Continue fails with hawser.ErrRefused unless this cluster was
// restored with [Client.Import], or if it already replaces a different cluster. Continue is
// idempotent. Effects that begin afterwards get the idempotency keys of the archive's cluster.
func (c *Client) Continue(ctx context.Context, cluster string) error {
	id, err := wire.ParseCluster(cluster)
	if err != nil {
		return err
	}
	_, err = hawserv1.NewArchiveClient(c.change("continue", cluster)).Continue(ctx, &hawserv1.ContinueRequest{ClusterId: id[:]})
	return err
}

// importStream is the client side of an import stream.
type importStream struct {
	stream grpc.ClientStreamingClient[hawserv1.ImportRequest, hawserv1.ImportResponse]
	// taken is set once the import has begun to read the items. The iteration cannot be restarted.
	taken bool
	// ended is set once the final message may have been sent.
	ended bool
	// itemErr is the error that the caller's iterator of archive items yielded.
	itemErr error
}

const (
	// An import message is sent once it contains batchBytes bytes or batchItems items.
	batchBytes = 128 << 10
	batchItems = 1000
)

func (i *importStream) run(start ImportStart, items iter.Seq2[[]byte, error]) (*hawserv1.ImportResponse, error) {
	err := i.send(&hawserv1.ImportRequest{Start: &hawserv1.ImportStart{
		Archive: start.Archive[:], Generation: uint64(start.Generation), Revision: uint64(start.Revision), Work: start.Work,
	}})
	if err != nil {
		return nil, err
	}
	i.taken = true
	var batch [][]byte
	size := 0
	for item, err := range items {
		if err != nil {
			i.itemErr = err
			return nil, err
		}
		batch, size = append(batch, item), size+len(item)
		if size < batchBytes && len(batch) < batchItems {
			continue
		}
		if err := i.send(&hawserv1.ImportRequest{Items: batch}); err != nil {
			return nil, err
		}
		batch, size = batch[:0], 0
	}
	i.ended = true
	end := &hawserv1.ImportEnd{Agents: start.Agents, Versions: start.Versions, Hold: start.Hold, ClusterId: start.Cluster[:], KeepKeys: start.KeepKeys}
	if err := i.send(&hawserv1.ImportRequest{Items: batch, End: end}); err != nil {
		return nil, err
	}
	return i.stream.CloseAndRecv()
}

// send sends one message. If the node has closed the stream, send returns the node's error.
func (i *importStream) send(m *hawserv1.ImportRequest) error {
	err := i.stream.Send(m)
	if errors.Is(err, io.EOF) {
		if _, err = i.stream.CloseAndRecv(); err == nil {
			err = errors.New("the node responded before the whole archive was sent")
		}
	}
	return err
}
