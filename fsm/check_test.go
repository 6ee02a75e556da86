// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// CheckStore recomputes every counter that the machine maintains and reports each difference. It
// covers the counters of agents and of the machine, the references and bytes of segments, the index
// of derived versions, orphaned contents, parts and uploads, and dangling references. See also
// checkTxns.
func CheckStore(t *testing.T, m *Machine) {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	k := &checker{
		t: t, v: v, agents: map[hawser.AgentID]table.AgentRecord{}, graves: map[hawser.AgentID][]table.AgentRecord{}, chains: map[hawser.AgentID][]*table.VersionRecord{}, segments: map[uint64]*storedSegment{},
		contents: map[table.Place]record.Content{}, uploads: map[[16]byte]storedUpload{}, parts: map[[16]byte]map[uint32][]byte{}, derived: map[string]bool{},
		garbage: map[hawser.AgentID]bool{}, leases: map[hawser.LeaseID]claim.LeaseRecord{}, resources: map[hawser.Resource]claim.ResourceRecord{},
		txn: newTxnChecker(), effects: newEffectChecker(), message: newMessageChecker(), steps: newStepChecker(),
		held: map[hawser.LeaseID]map[hawser.Resource]claim.HoldRecord{}, waiters: map[hawser.Resource][]claim.WaiterRecord{},
		cuts: map[string]uint64{}, countedCuts: map[string]uint64{}, inCuts: map[hawser.VersionRef]uint64{},
	}
	k.read()
	k.checkAgents()
	k.checkSegments()
	k.checkUploads()
	k.checkCoordination()
	k.checkSteps()
	k.checkTxns()
	k.checkTxnLogs()
	k.checkMessages()
	k.checkCuts()
	k.checkTagKeys()
	k.checkEffects()
	k.checkEvents()
	k.equal(k.countedPurges, k.purges, "purges")
	k.checkUsages()
	k.checkRecent(m)
}

// checkTagKeys checks that the index has two keys for each tag of a live or trashed agent, and no more.
// An agent with lost tags has two further keys for each lost and each current tag.
func (k *checker) checkTagKeys() {
	k.t.Helper()
	want := 0
	for id, live := range k.agents {
		for _, a := range append([]table.AgentRecord{live}, k.graves[id]...) {
			tags := 0
			if i := slices.IndexFunc(k.chains[id], func(rec *table.VersionRecord) bool { return rec.Number == a.Live }); i >= 0 {
				own := k.chains[id][i].Tags
				tags = len(own.List)
				if len(own.Lost) > 0 {
					tags += len(own.List) + len(own.Lost)
				}
			}
			k.equal(a.Tagged, tags > 0, "%s@%d: is tagged", id, a.Live)
			want += 2 * tags
		}
	}
	k.equal(k.tagKeys, want, "keys in the index of tags")
}

// checkEvents checks the number of stored events, and that their revisions are in ascending order.
func (k *checker) checkEvents() {
	k.t.Helper()
	events, last := uint64(0), k.v.State.Trimmed
	err := table.ScanEvents(k.v.Snap, last, func(l table.Logged, _ []hawser.Event) bool {
		k.equal(l.Revision > last, true, "events of revision %d after %d", l.Revision, last)
		events, last = events+l.Events, l.Revision
		return true
	})
	k.equal(err, nil, "error of events")
	k.equal(k.v.State.Events, events, "events")
}

// checkRecent compares the machine's cached agents with the stored ones.
func (k *checker) checkRecent(m *Machine) {
	k.t.Helper()
	m.applying.Lock()
	defer m.applying.Unlock()
	tx := table.NewTx(m.store.db, m.cache, nil, m.published.Load().state)
	for id, stored := range k.agents {
		a, err := tx.Agent(id)
		if err != nil {
			k.t.Fatal(err)
		}
		k.equal(a.AgentRecord, stored, "%s: as it is in memory", id)
		for _, rec := range k.chains[id] {
			kept, err := tx.Record(id, rec.Number)
			if err != nil || kept == nil {
				k.t.Fatalf("%s: record %d is not there: %v", id, rec.Number, err)
			}
			k.equal(table.Encode(nil, kept), table.Encode(nil, rec), "%s: record %d as it is in memory", id, rec.Number)
			if rec.Number <= a.Head && rec.Number+recordWindow > a.Head {
				k.equal(a.Nonces.MayHave(rec.Number-1, a.Head, rec.Nonce), true, "%s: the nonce of %d in memory", id, rec.Number)
			}
		}
	}
}

// checkUsages recomputes the usage of each namespace.
func (k *checker) checkUsages() {
	k.t.Helper()
	for _, u := range k.usages {
		if u.Count != k.v.State.Counts {
			continue
		}
		var agents, versions, bytes uint64
		for id, a := range k.agents {
			if id.Namespace == u.Namespace && a.Live != 0 && (u.Complete || id.Name <= u.Upto) {
				agents, versions, bytes = agents+1, versions+a.Versions, bytes+a.Stored
			}
		}
		k.equal([3]uint64{u.Agents, u.Versions, u.Bytes}, [3]uint64{agents, versions, bytes}, "usage of namespace %q up to %q", u.Namespace, u.Upto)
	}
}

type checker struct {
	t         *testing.T
	v         *View
	agents    map[hawser.AgentID]table.AgentRecord
	graves    map[hawser.AgentID][]table.AgentRecord
	chains    map[hawser.AgentID][]*table.VersionRecord
	garbage   map[hawser.AgentID]bool
	segments  map[uint64]*storedSegment
	contents  map[table.Place]record.Content
	uploads   map[[16]byte]storedUpload
	parts     map[[16]byte]map[uint32][]byte
	derived   map[string]bool
	leases    map[hawser.LeaseID]claim.LeaseRecord
	resources map[hawser.Resource]claim.ResourceRecord
	held      map[hawser.LeaseID]map[hawser.Resource]claim.HoldRecord
	waiters   map[hawser.Resource][]claim.WaiterRecord
	txn       txnChecker
	message   messageChecker
	steps     stepChecker
	// cuts is the actual number of cuts per namespace, and countedCuts is the stored counter.
	// inCuts counts the cuts that contain each version.
	cuts, countedCuts map[string]uint64
	inCuts            map[hawser.VersionRef]uint64
	effects           effectChecker
	erasures          []table.Place
	// purges is the actual number of purge records, and countedPurges is the stored counter.
	purges, countedPurges uint64
	usages                []*table.Usage
	tagKeys               int
}

func (k *checker) read() {
	k.t.Helper()
	it, err := k.v.Snap.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		k.t.Fatal(err)
	}
	for err == nil && it.Next() {
		if err = k.value(slices.Clone(it.Key()), slices.Clone(it.Value())); err != nil {
			err = fmt.Errorf("key %q: %w", it.Key(), err)
		}
	}
	if closeErr := it.Close(); err != nil || closeErr != nil {
		k.t.Fatal(err, closeErr)
	}
}

func (k *checker) value(key, value []byte) (err error) {
	switch {
	case key[0] == table.PrefixAgent || key[0] == table.PrefixTombstone:
		id, _ := table.SplitAgentKey(key)
		if _, twice := k.agents[id]; twice {
			return fmt.Errorf("%s is live and dead", id)
		}
		k.agents[id], err = parse[table.AgentRecord](value)
	case key[0] == table.PrefixTrash:
		id, _ := table.SplitAgentKey(key)
		k.graves[id], err = parseTrash(value)
	case key[0] == table.PrefixChanges: // checkChain covers the change log
	case key[0] == table.PrefixPurge && len(key) > 1:
		k.purges++
	case key[0] == table.PrefixPurge:
		f, ever := table.Decoder(value), uint64(0)
		f.Format()
		f.Uint(&ever, &k.countedPurges)
		err = f.End()
	case key[0] == table.PrefixChain:
		id, _, ok := table.SplitRef(key[1:])
		if !ok {
			return table.ErrMalformed
		}
		var rec *table.VersionRecord
		if rec, err = table.Parse[table.VersionRecord](value); err == nil {
			k.chains[id.Agent] = append(k.chains[id.Agent], rec)
		}
	case key[0] == table.PrefixDerived:
		k.derived[string(key)] = true
	case key[0] == table.PrefixLease:
		k.leases[hawser.LeaseID(key[1:])], err = parse[claim.LeaseRecord](value)
	case key[0] == table.PrefixResource:
		name, _ := claim.SplitResource(key[1:])
		k.resources[name], err = parse[claim.ResourceRecord](value)
	case key[0] == table.PrefixHeld:
		name, _ := claim.SplitHeldKey(key)
		id := hawser.LeaseID(key[1:17])
		if k.held[id] == nil {
			k.held[id] = map[hawser.Resource]claim.HoldRecord{}
		}
		k.held[id][name], err = parse[claim.HoldRecord](value)
	case key[0] == table.PrefixWaiter:
		name, _ := claim.SplitResource(key[1 : len(key)-1-claim.TurnSize])
		var w claim.WaiterRecord
		w, err = claim.ParseWaiter(key, value)
		k.waiters[name] = append(k.waiters[name], w)
	case key[0] == table.PrefixInbox || key[0] == table.PrefixKept || key[0] == table.PrefixSession:
		return k.message.value(key, value)
	case key[0] == table.PrefixCut:
		err = k.cut(key, value)
	case key[0] == table.PrefixUsage:
		u := table.Usages.New(string(key[1:]))
		k.usages, err = append(k.usages, u), table.Decode(value, u)
	case key[0] == table.PrefixErasure:
		k.erasures = append(k.erasures, table.Place{Segment: binary.BigEndian.Uint64(key[1:]), Position: binary.BigEndian.Uint32(key[9:])})
	case key[0] == table.PrefixEvent:
		revision := binary.BigEndian.Uint64(key[1:])
		k.equal(revision > k.v.State.Trimmed && revision <= k.v.State.Revision, true, "events of revision %d", revision)
	case key[0] == table.PrefixGarbage:
		id, _ := table.SplitAgentKey(key)
		k.garbage[id] = true
	case key[0] == table.PrefixSegment && len(key) == 9:
		k.segments[binary.BigEndian.Uint64(key[1:])], err = parseSegment(value)
	case key[0] == table.PrefixSegment:
		k.contents[table.Place{Segment: binary.BigEndian.Uint64(key[1:]), Position: binary.BigEndian.Uint32(key[9:])}], err = record.ParseContent(value)
	case key[0] == table.PrefixUpload:
		k.uploads[[16]byte(key[1:])], err = parseUpload(value)
	case key[0] == table.PrefixPart:
		id := [16]byte(key[1:])
		if k.parts[id] == nil {
			k.parts[id] = map[uint32][]byte{}
		}
		k.parts[id][binary.BigEndian.Uint32(key[17:])] = value[5:] // skip the format byte and the checksum
	case key[0] == table.PrefixTag:
		k.tagKeys++
	case key[0] == table.PrefixMetric: // the TestMetrics_ tests check these keys
	case key[0] == table.PrefixSignal: // the tests of cluster/leader/alert check these keys
	case key[0] == table.PrefixDueIndex || key[0] == table.PrefixServed: // TestQueues_MatchRecomputation checks these keys
	case key[0] == table.PrefixStream || key[0] == table.PrefixStreamUsage: // the TestStreams_ tests check these keys
	case key[0] == table.PrefixStep:
		return k.steps.value(key, value)
	case key[0] == table.PrefixJournal:
		return k.effects.value(key, value)
	default:
		return k.txn.value(key, value)
	}
	return err
}

func (k *checker) cut(key, value []byte) error {
	name, ok := table.SplitAgentKey(key)
	if !ok {
		f, n := table.Decoder(value), uint64(0)
		f.Uint(&n)
		k.countedCuts[string(key[1:])] = n
		return f.End()
	}
	// Decode the record as package cut stores it: first the request and its time, then the agents,
	// then the rollbacks.
	f := table.Decoder(value)
	var asked struct {
		name          hawser.AgentID
		label, prefix string
		byPrefix      bool
		created, made uint64
	}
	f.Format()
	f.Agent(&asked.name)
	f.Take(uint64(len(hawser.Hash{})))
	f.String(&asked.label)
	f.Bool(&asked.byPrefix)
	f.String(&asked.prefix)
	f.Uint(&asked.created, &asked.made)
	k.cuts[name.Namespace]++
	for range f.Count(2) {
		of := hawser.VersionRef{Agent: hawser.AgentID{Namespace: name.Namespace}}
		f.String(&of.Agent.Name)
		f.Uint(&of.Number)
		k.inCuts[of]++
		k.steps.cuts[stepList{of.Agent, asked.made}] = true
	}
	if f.Bad() || asked.name != name {
		return table.ErrMalformed
	}
	return nil
}

// checkCuts checks that each undeleted version records the right number of cuts that contain it. It
// also checks that every version in a cut exists, unless its agent was deleted.
func (k *checker) checkCuts() {
	k.t.Helper()
	k.equal(k.countedCuts, k.cuts, "cuts")
	for id, chain := range k.chains {
		for _, rec := range chain {
			if ref := (hawser.VersionRef{Agent: id, Number: rec.Number}); rec.Number > k.floor(id) {
				k.equal(rec.Cuts, k.inCuts[ref], "%s: cuts", ref)
				k.equal(rec.Cuts == 0 || rec.State != hawser.VersionGone, true, "%s: gone and in a cut", ref)
				delete(k.inCuts, ref)
			}
		}
	}
	for ref := range k.inCuts {
		k.equal(ref.Number > k.floor(ref.Agent) && k.agents[ref.Agent].Head != 0, false, "%s is in a cut and not there", ref)
	}
}

func (k *checker) equal(got, want any, format string, args ...any) {
	k.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		k.t.Errorf("%s: have %v, recounted %v", fmt.Sprintf(format, args...), got, want)
	}
}

// floor returns the version number up to which the machine may free an agent's deleted versions.
func (k *checker) floor(id hawser.AgentID) uint64 {
	if was, ok := k.graves[id]; ok {
		return was[0].Floor
	}
	return k.agents[id].Floor
}

func (k *checker) checkAgents() {
	k.t.Helper()
	live, derived := uint64(0), map[string]bool{}
	for id, a := range k.agents {
		var versions, stored, pins, newest, stubs uint64
		oldest := a.Oldest
		for _, rec := range k.chains[id] { // newest first
			if rec.State == hawser.VersionGone && rec.Number > a.Floor {
				stubs = max(stubs, rec.Number)
			}
			if rec.State == hawser.VersionGone || rec.Number > a.Head || rec.Number+recordWindow <= a.Head && rec.Number <= a.Cleared {
				k.equal(rec.Number > a.Head || rec.Number+recordWindow <= a.Head, false, "%s: record %d outside the window of %d", id, rec.Number, a.Head)
				continue
			}
			for _, source := range rec.Derived {
				derived[derivedIndex(source, hawser.VersionRef{Agent: id, Number: rec.Number})] = true
			}
			if !rec.Origin.IsZero() && rec.Origin.Agent != id {
				derived[derivedIndex(rec.Origin, hawser.VersionRef{Agent: id, Number: rec.Number})] = true
			}
			if rec.Number <= a.Floor {
				k.equal(rec.Number > a.Cleared && (k.garbage[id] || rec.Number > k.floor(id)), true, "%s: version %d is still to be reclaimed", id, rec.Number)
				continue
			}
			versions, stored, newest, oldest = versions+1, stored+rec.Stored, max(newest, rec.Number), min(oldest, rec.Number)
			if rec.Pinned {
				pins++
			}
		}
		k.equal([]uint64{a.Live, a.Versions, a.Stored, a.Pins}, []uint64{newest, versions, stored, pins}, "%s: live, versions, stored, pins", id)
		k.equal(a.Oldest, oldest, "%s: oldest", id)
		k.equal(a.Stubs >= stubs, true, "%s: stubs at %d, not below %d", id, a.Stubs, stubs)
		_, messages, err := k.v.Inboxes().Left(id)
		left := a.Cleared < k.floor(id) || messages
		k.equal(err == nil && (k.garbage[id] || !left), true, "%s: garbage %t, something left %t", id, k.garbage[id], left)
		if a.Live != 0 {
			live++
		}
		for n := a.Head; n > a.MissingUpTo && n+recordWindow > a.Head; n-- {
			found := slices.ContainsFunc(k.chains[id], func(rec *table.VersionRecord) bool { return rec.Number == n })
			k.equal(found, true, "%s: record %d of the window", id, n)
		}
	}
	for id := range k.chains {
		if _, ok := k.agents[id]; !ok {
			k.t.Errorf("%s has records and is no agent", id)
		}
	}
	k.equal(k.v.State.Agents, live, "agents")
	k.equal(k.derived, derived, "index of derived versions")
}

func (k *checker) checkSegments() {
	k.t.Helper()
	refs := map[table.Place]uint64{}
	refer := func(rec *table.VersionRecord) {
		refs[rec.Place()]++
		if k.segments[rec.Segment] == nil && k.v.State.Level >= table.Level3 { // a segment with a single keyframe has no record
			k.segments[rec.Segment] = &storedSegment{entries: []storedEntry{{refs: 1, bytes: rec.Stored}}}
		}
	}
	for _, chain := range k.chains {
		for _, rec := range chain {
			if rec.State != hawser.VersionGone {
				refer(rec)
			}
		}
	}
	for _, s := range k.txn.staged {
		if s.Version != nil {
			refer(s.Version)
		}
	}
	for _, s := range k.segments {
		if s.parent.Segment != 0 {
			refs[s.parent]++
		}
	}
	for _, at := range k.erasures {
		_, ok := k.contents[at]
		k.equal(ok, true, "content of %v, which is to be erased", at)
	}
	for number, s := range k.segments {
		for i, e := range s.entries {
			at := table.Place{Segment: number, Position: s.first + uint32(i)}
			k.equal(e.refs, refs[at], "references of %v", at)
			delete(refs, at)
			content, ok := k.contents[at]
			delete(k.contents, at)
			bytes := len(content.Data)
			if content.Parts > 0 {
				k.equal(fmt.Sprint(e.upload), fmt.Sprint(&content.Upload), "upload of %v", at)
				bytes = 0
				for index := range content.Parts {
					bytes += len(k.parts[content.Upload][index])
				}
				k.equal(len(k.parts[content.Upload]), content.Parts, "parts of %v", at)
				delete(k.parts, content.Upload)
				_, open := k.uploads[content.Upload]
				k.equal(open, false, "upload of %v open", at)
			}
			k.equal(ok, true, "content of %v", at)
			k.equal(e.bytes, bytes, "bytes of %v", at)
			k.equal(content.Kind == record.Keyframe, i == 0 && s.parent.Segment == 0, "keyframe at %v", at)
		}
		k.equal(number <= k.v.State.Segments, true, "segment %d counted", number)
	}
	k.equal(len(refs), 0, "references to nothing: %v", refs)
	k.equal(len(k.contents), 0, "contents that nothing leads to: %v", k.contents)
}

// checkCoordination checks that each hold and each queue position is stored both under its lease
// and under its resource, and that the stored counters match.
func (k *checker) checkCoordination() {
	k.t.Helper()
	open, held := uint64(0), 0
	for id, l := range k.leases {
		if l.IsOpen() {
			open++
		}
		k.equal(uint64(len(k.held[id])), l.Held, "lease %s: held", id)
	}
	k.equal(k.v.State.Leases, open, "open leases")
	for name, r := range k.resources {
		for _, h := range r.Holders {
			has, ok := k.held[h.Lease][name]
			k.equal(ok && !has.Queued, true, "%s is held by %s", name, h.Lease)
		}
		k.equal(uint64(len(k.waiters[name])), r.Waiting, "%s: waiting", name)
		for i, w := range k.waiters[name] {
			has, ok := k.held[w.Lease][name]
			k.equal(ok && has.Queued && has.Turn == w.Turn, true, "%s waits for %s", w.Lease, name)
			k.equal(!w.Before(r.Front) && w.Sequence < r.Sequence, true, "%s: place %d of the queue", name, i)
		}
		k.equal(r.Waiting == 0 || uint64(len(r.Holders)) == r.Capacity, true, "%s: somebody waits and it is free", name)
		k.equal(uint64(len(r.Holders)) <= r.Capacity, true, "%s: too many holders", name)
		held += len(r.Holders) + len(k.waiters[name])
		if name.Kind == hawser.ResourceClaim {
			a := k.agents[name.Name]
			k.equal(a.Busy, true, "%s: busy", name)
			if live := r.Live(); live != nil {
				// A live claim may leave writes unfenced only if queue.Claim granted it. That
				// command also opens the lease, so the lease and the claim then begin together.
				mayBeReserved := k.v.State.Level >= table.Level4 && k.leases[live.Lease].Opened == live.Since
				k.equal(live.Number == a.Epoch && (a.Fenced || mayBeReserved), true, "%s: epoch %d of a live claim", name, live.Number)
			}
		}
	}
	for id, holds := range k.held {
		held -= len(holds)
		k.equal(k.leases[id].TTL > 0, true, "lease %s", id)
	}
	k.equal(held, 0, "holds on either side")
	for id, a := range k.agents {
		_, ok := k.resources[claim.Of(id)]
		k.equal(a.Busy, ok, "%s: busy", id)
	}
}

func (k *checker) checkUploads() {
	k.t.Helper()
	staged := uint64(0)
	for id, u := range k.uploads {
		have := storedUpload{touched: u.touched}
		for index, data := range k.parts[id] {
			have.parts, have.end, have.bytes = have.parts+1, max(have.end, index+1), have.bytes+uint64(len(data))
			if len(data) < record.PartSize {
				have.short = index + 1
			}
		}
		k.equal(u, have, "upload %x", id)
		delete(k.parts, id)
		staged += u.bytes
	}
	k.equal(k.v.State.Staged, staged, "staged bytes")
	k.equal(len(k.parts), 0, "parts that nothing leads to")
}

func parse[T any, P interface {
	*T
	table.Record
}](b []byte) (T, error) {
	r, err := table.Parse[T, P](b)
	return *r, err
}

// The following code decodes stored records according to the documentation of packages table and
// history, without using the code under test.

// recordWindow is the size of the deduplication window.
const recordWindow = 64

type storedSegment struct {
	parent  table.Place
	first   uint32
	entries []storedEntry
}

type storedEntry struct {
	refs, bytes uint64
	upload      *[16]byte
}

func parseSegment(value []byte) (*storedSegment, error) {
	s, f := &storedSegment{}, table.Decoder(value)
	var flags byte
	var unused uint64
	f.Format()
	if f.Byte(&flags); flags&2 != 0 { // the segment has a parent
		f.Uint(&s.parent.Segment)
		f.Uint32(&s.parent.Position)
		f.Uint(&unused, &unused, &unused)
	}
	f.Uint32(&s.first)
	f.Uint(&unused)
	for range f.Count(2) {
		e := storedEntry{}
		if f.Uint(&e.refs, &e.bytes); e.bytes&1 != 0 {
			e.upload = new([16]byte)
			f.Raw(e.upload[:])
		}
		e.bytes >>= 1
		s.entries = append(s.entries, e)
	}
	return s, f.End()
}

type storedUpload struct {
	parts, end, short uint32
	bytes             uint64
	touched           int64
}

func parseUpload(value []byte) (u storedUpload, err error) {
	f := table.Decoder(value)
	f.Format()
	f.Uint32(&u.parts, &u.end, &u.short)
	f.Uint(&u.bytes)
	f.Int(&u.touched)
	return u, f.End()
}

func derivedIndex(source, version hawser.VersionRef) string {
	key := binary.BigEndian.AppendUint64(append(table.AgentKey(nil, table.PrefixDerived, source.Agent), 0), source.Number)
	return string(key) + version.Agent.Namespace + "\x00" + version.Agent.Name + "\x00" + string(binary.BigEndian.AppendUint64(nil, version.Number))
}

// parseTrash returns the deleted agents of a name, the oldest first.
func parseTrash(value []byte) ([]table.AgentRecord, error) {
	f, lives := table.Decoder(value), make([]table.AgentRecord, 1)
	if lives[0].Fields(&f); f.More(false) {
		for range f.Count(1) {
			lives = append(lives, table.AgentRecord{})
			lives[len(lives)-1].Fields(&f)
		}
	}
	return lives, f.End()
}
