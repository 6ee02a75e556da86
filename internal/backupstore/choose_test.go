// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// testKeys returns keys whose bytes begin at the given values.
func testKeys(t *testing.T, firsts ...byte) encryption.Secrets {
	t.Helper()
	var text strings.Builder
	for _, first := range firsts {
		for i := range byte(32) {
			fmt.Fprintf(&text, "%02x", first+i)
		}
		text.WriteByte('\n')
	}
	if len(firsts) == 0 {
		return nil
	}
	secrets, err := encryption.ParseSecrets([]byte(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	return secrets
}

// location writes the backups that script describes, and returns them by their descriptions. "B<A@5:30"
// is an archive of cluster B, which continues cluster A, written 5 minutes after noon at offset 30.
// "B+@5:30" is an increment. The offset defaults to the minute plus one.
func location(t *testing.T, script string) (backupstore.Directory, map[string]backupstore.File) {
	t.Helper()
	p, files := backupstore.Directory(t.TempDir()), map[string]backupstore.File{}
	for word := range strings.FieldsSeq(script) {
		who, when, _ := strings.Cut(word, "@")
		minuteText, offsetText, _ := strings.Cut(when, ":")
		minute, _ := strconv.Atoi(minuteText)
		offset, err := strconv.Atoi(offsetText)
		if err != nil {
			offset = minute + 1
		}
		at := noon.Add(time.Duration(minute) * time.Minute)
		h := snapshot.Header{
			ClusterID: [16]byte{who[0]}, Generation: 1, Revision: hawser.Revision(offset), CreatedAt: at, Work: true,
			Position: snapshot.Position{Offset: uint64(offset), Time: at.UnixNano()},
		}
		if _, previous, ok := strings.Cut(who, "<"); ok {
			h.Continues[0] = previous[0]
		}
		f, _ := backupstore.NewFile(backupstore.Name(backupstore.ClusterOf(h.ClusterID), at), 0)
		open := func(out io.Writer) (io.Closer, error) { return snapshot.NewWriter(out, h) }
		if strings.Contains(who, "+") {
			ih := increment.Header{
				ClusterID: h.ClusterID, Continues: h.Continues, Generation: 1, Revision: h.Revision, CreatedAt: at, From: snapshot.Position{Offset: 1}, To: h.Position,
			}
			f, open = backupstore.IncrementOf(ih), func(out io.Writer) (io.Closer, error) { return increment.NewWriter(out, ih) }
		}
		if err := backupstore.Write(t.Context(), p, f.Name, nil, func(out io.Writer) error {
			w, err := open(out)
			if err != nil {
				return err
			}
			return w.Close()
		}); err != nil {
			t.Fatal(err)
		}
		files[word] = f
	}
	return p, files
}

func idOf(letter string) string {
	if letter == "" {
		return ""
	}
	return backupstore.ClusterOf([16]byte{letter[0]})
}

// failingOpen is a location whose nth call of Open fails like a dropped connection.
type failingOpen struct {
	backupstore.Directory
	left *int
}

var errDropped = fmt.Errorf("connection dropped: %w", io.EOF)

func (p failingOpen) Open(ctx context.Context, name string) (backupstore.Content, error) {
	if *p.left--; *p.left == 0 {
		return nil, errDropped
	}
	return p.Directory.Open(ctx, name)
}

// Claim: Choose follows a history through its restores, and refuses to choose between histories. A failed
// read never changes the choice. Method: repeat each case with a failure at every request.
func TestChoose(t *testing.T) {
	const forked, unrelated = "the history has forked", "several clusters:"
	for _, tt := range []struct {
		name, script, cluster, except string
		until                         int
		want                          string
	}{
		{name: "newest increment", script: "A@0 A+@1 A+@2", want: "A+@2"},
		{name: "newest archive", script: "A@0 A+@1 A@2", want: "A@2"},
		{name: "until", script: "A@0 A+@1 A+@2 A@3", until: 1, want: "A+@1"},
		{name: "restored", script: "A@0 A+@1 B<A@2 B+<A@3", want: "B+<A@3"},
		{name: "restored twice", script: "A@0 B<A@2 C<B@4", want: "C<B@4"},
		{name: "continued after the first archive", script: "A@0 B@2 B+<A@3", want: "B+<A@3"},
		{name: "successor with increments only", script: "A@0 B+<A@3", want: "B+<A@3"},
		{name: "rehearsal", script: "A@0 B<A@2 A+@3", want: forked},
		{name: "rehearsal that writes last", script: "A@0 B<A@2 A+@3 B+<A@4", want: forked},
		{name: "rehearsal with until", script: "A@0 B<A@2 A+@3", until: 2, want: forked},
		{name: "rehearsal and real restore", script: "A@0 B<A@2 C<A@4", want: forked},
		{name: "origin has expired", script: "B<A@2 C<A@4", want: forked},
		{name: "restored from a rehearsal", script: "A@0 B<A@2 A+@3 C<B@4", want: forked},
		{name: "copy of a data directory", script: "A@0 A+@1:50 A@2:20", want: forked},
		{name: "unrelated", script: "A@0 B@2", want: unrelated},
		{name: "named", script: "A@0 B<A@2 A+@3", cluster: "A", want: "A+@3"},
		{name: "named rehearsal", script: "A@0 B<A@2 A+@3", cluster: "B", want: "B<A@2"},
		{name: "named and replaced", script: "A@0 B<A@2", cluster: "A", want: "A@0"},
		{name: "unknown", script: "A@0", cluster: "B", want: "contains no archive"},
		{name: "target of the restore", script: "A@0 B<A@2", except: "B", want: "A@0"},
		{name: "only the target", script: "B<A@2", except: "B", want: "B<A@2"},
		{name: "until within the target", script: "A@0 B<A@2 B+<A@4", except: "B", until: 3, want: "B<A@2"},
		{name: "empty cluster", script: "A@0 B@2:0", want: "A@0"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, files := location(t, tt.script)
			q := backupstore.Query{Cluster: idOf(tt.cluster), Except: idOf(tt.except)}
			if tt.until > 0 {
				q.Until = noon.Add(time.Duration(tt.until) * time.Minute)
			}
			for failAt := 1; ; failAt++ {
				left := failAt
				got, err := backupstore.Choose(t.Context(), failingOpen{p, &left}, q)
				want, isFile := files[tt.want]
				isRight := isFile && err == nil && got.Name == want.Name || !isFile && err != nil && strings.Contains(err.Error(), tt.want)
				if !isRight && (left > 0 || err == nil) {
					t.Errorf("with a failure of request %d: got %s, %v; want %s", failAt, got.Name, err, tt.want)
				}
				if left > 0 {
					return
				}
			}
		})
	}
}

// cold is a location in which some files can never be read.
type cold struct {
	backupstore.Directory
	names []string
}

func (p cold) Open(ctx context.Context, name string) (backupstore.Content, error) {
	if slices.Contains(p.names, name) {
		return nil, errors.New("the object is in cold storage")
	}
	return p.Directory.Open(ctx, name)
}

// Claim: old files in cold storage do not prevent the choice, and do not hide a fork.
func TestChoose_ColdFiles(t *testing.T) {
	p, files := location(t, "A@0 A@1 B<A@2 B<A@3 B<A@4")
	got, err := backupstore.Choose(t.Context(), cold{p, []string{files["A@0"].Name, files["A@1"].Name, files["B<A@2"].Name}}, backupstore.Query{})
	if err != nil || got.Name != files["B<A@4"].Name {
		t.Errorf("got %s, %v", got.Name, err)
	}
	p, files = location(t, "A@0 B<A@2 A@3")
	if got, err := backupstore.Choose(t.Context(), cold{p, []string{files["A@3"].Name}}, backupstore.Query{}); err == nil {
		t.Errorf("got %s", got.Name)
	}
}

// Claim: a damaged archive that is dated in the future is not replaced by an older archive.
func TestChoose_DamagedInTheFuture(t *testing.T) {
	p, _ := location(t, "A@0")
	name := backupstore.Name(idOf("A"), time.Now().AddDate(1, 0, 0))
	if err := backupstore.Write(t.Context(), p, name, nil, func(io.Writer) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if got, err := backupstore.Choose(t.Context(), p, backupstore.Query{}); err != nil || got.Name != name || got.Unreadable == nil {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Claim: a choice that can bypass a damaged archive names that archive.
func TestChoose_NamesDamagedArchive(t *testing.T) {
	p, files := location(t, "A@0 A+@1 A+@3")
	name := backupstore.Name(idOf("A"), noon.Add(2*time.Minute))
	if err := backupstore.Write(t.Context(), p, name, nil, func(io.Writer) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if got, err := backupstore.Choose(t.Context(), p, backupstore.Query{}); err != nil || got.Name != files["A+@3"].Name || got.Damaged.Name != name {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Claim: LeftOut returns every backup with changes that the given backup lacks, and no other.
func TestLeftOut(t *testing.T) {
	p, files := location(t, "A@0 A+@1 A@2 A+@3:3 A+@4 B<A@9")
	for from, want := range map[string][]string{"A@0": {"A+@4", "A+@3:3", "A@2", "A+@1"}, "A@2": {"A+@4"}, "A+@4": nil} {
		b, err := backupstore.Describe(t.Context(), p, files[from], nil)
		if err != nil {
			t.Fatal(err)
		}
		later, successors, err := backupstore.LeftOut(t.Context(), p, b, nil)
		isSame := slices.EqualFunc(later, want, func(f backupstore.File, word string) bool { return f.Name == files[word].Name })
		if err != nil || !isSame || !slices.Equal(successors, []string{idOf("B")}) {
			t.Errorf("%s: %v, %v, %v; want %v", from, later, successors, err, want)
		}
	}
}

// Claim: CheckKey distinguishes a rotation from a key that another writer has replaced, and notices
// encrypted archives behind a damaged file or of another cluster.
func TestCheckKey(t *testing.T) {
	const plain, damaged, unreadable = 0, 255, 254
	for name, tt := range map[string]struct {
		archives []byte // the key of each archive, oldest first
		cluster  string
		own      []byte
		want     backupstore.KeyMatch
	}{
		"empty location":         {nil, ours, []byte{1}, backupstore.KeySame},
		"no keys":                {[]byte{plain}, ours, nil, backupstore.KeySame},
		"same key":               {[]byte{2, 1}, ours, []byte{1, 2}, backupstore.KeySame},
		"first key":              {[]byte{plain}, ours, []byte{1}, backupstore.KeyNew},
		"plaintext among others": {[]byte{1, plain}, ours, []byte{1}, backupstore.KeyNew},
		"rotation":               {[]byte{1, 1}, ours, []byte{2}, backupstore.KeyNew},
		"replaced":               {[]byte{1, 2, 3}, ours, []byte{1}, backupstore.KeyReplaced},
		"missing":                {[]byte{plain, 1}, ours, nil, backupstore.KeyMissing},
		"behind damage":          {[]byte{1, damaged}, ours, nil, backupstore.KeyMissing},
		"all unreadable":         {[]byte{unreadable}, ours, nil, backupstore.KeyMissing},
		"newest unreadable":      {[]byte{plain, unreadable}, ours, nil, backupstore.KeySame},
		"old one unreadable":     {[]byte{unreadable, 1}, ours, []byte{2}, backupstore.KeyNew},
		"of another cluster":     {[]byte{1}, theirs, nil, backupstore.KeyMissing},
	} {
		p := cold{Directory: backupstore.Directory(t.TempDir())}
		for i, key := range tt.archives {
			fill, secrets := empty, encryption.Secrets(nil)
			file := backupstore.Name(tt.cluster, noon.Add(time.Duration(i)*time.Minute))
			switch key {
			case unreadable:
				p.names = append(p.names, file)
			case damaged:
				fill = func(io.Writer) error { return nil }
			case plain:
			default:
				secrets = testKeys(t, key)
			}
			if err := backupstore.Write(t.Context(), p, file, secrets, fill); err != nil {
				t.Fatal(err)
			}
		}
		l, err := backupstore.ListAll(t.Context(), p, "", time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		got := backupstore.CheckKey(t.Context(), p, l, ours, noon.Add(time.Hour), testKeys(t, tt.own...))
		if got.Match != tt.want || (got.Err() == nil) != (tt.want == backupstore.KeySame) || (got.Doubt != nil) != (len(p.names) > 0) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
