// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/app/unowned"
)

// sdk/python and sdk/typescript-langgraph store a LangGraph thread as one JSON header line followed
// by the serialized values.
const (
	checkpointLabel = "checkpoint"
	answeredLabel   = "answered" // this label lets the program find the threads that are ready to resume
	servedLabel     = "served"   // marks a question that only a run of the LangGraph server can answer

	// LangGraph stores a graph's questions and resume values among the writes to its checkpoint.
	interruptChannel, resumeChannel = "__interrupt__", "__resume__"
	// resumeTask is a special task ID. A resume value with this ID applies to whichever task asked
	// the question.
	resumeTask, resumeIndex = "00000000-0000-0000-0000-000000000000", -4
)

// answerThread records an answer in a LangGraph thread. The graph finds the answer there when its
// program resumes the thread. The argument version must be the version that contains the question.
func answerThread(ctx context.Context, c *client.Client, name string, version uint64, answer json.RawMessage) error {
	a := c.Agent(name)
	return unowned.Edit(ctx, a, func(head client.Checkpoint, save unowned.Save) error {
		refuse := func(code hawser.Code, format string, args ...any) error {
			return hawser.Errorf(code, "answer", name, format, args...)
		}
		if _, asks := head.Version.Labels[hawser.LabelAsks]; !asks || head.Version.Number != version {
			return refuse(hawser.CodeNotFound, "version %d is not waiting for an answer", version)
		}
		if head.Version.ContentType != thread.ContentType {
			return refuse(hawser.CodeRefused, "the agent is not a LangGraph thread; answer in the program that asked")
		}
		if _, isServed := head.Version.Labels[servedLabel]; isServed {
			return refuse(hawser.CodeRefused, "the thread belongs to a LangGraph server; answer in its frontend, or start a run there with command.resume")
		}
		t, err := parseThread(head.State)
		if err != nil {
			return refuse(hawser.CodeRefused, "%s", err)
		}
		labels := maps.Clone(head.Version.Labels)
		if t.ID != t.Newest { // the head version holds an older checkpoint, which received a late write
			if t, labels, err = newestOf(ctx, a, t); err != nil {
				return err
			}
		}
		if err := t.resume(answer); err != nil {
			return refuse(hawser.CodeRefused, "%s", err)
		}
		for _, key := range []string{hawser.LabelAsks, hawser.LabelLease, hawser.LabelQueue, hawser.LabelTopic, hawser.LabelCrashed} {
			delete(labels, key)
		}
		delete(t.Labels, hawser.LabelAsks)
		labels[answeredLabel] = "true"
		state, err := t.pack()
		if err != nil {
			return fmt.Errorf("answer: %w", err)
		}
		_, err = save(ctx, state, client.Labels(labels), client.ContentType(thread.ContentType), client.Schema(head.Version.Schema))
		return err
	})
}

// newestOf finds the newest checkpoint of a thread in the agent's earlier versions. It is needed
// when the agent's head version holds an older checkpoint.
func newestOf(ctx context.Context, a *client.Agent, head *checkpoint) (*checkpoint, map[string]string, error) {
	for v, err := range a.Versions(ctx, client.HasLabel(checkpointLabel, head.Newest)) {
		if err != nil {
			return nil, nil, err
		}
		if v.State != hawser.VersionLive {
			continue
		}
		cp, err := a.Restore(ctx, client.AtVersion(v.Number))
		if err != nil {
			return nil, nil, err
		}
		t, err := parseThread(cp.State)
		if err != nil {
			return nil, nil, err
		}
		t.Last = head.Last
		return t, maps.Clone(v.Labels), nil
	}
	return nil, nil, &hawser.Error{Code: hawser.CodeNotFound, Op: "answer", Key: a.ID().String(), Msg: "the checkpoint with the question no longer exists"}
}

// checkpoint is the stored form of a LangGraph checkpoint.
type checkpoint struct {
	Format int               `json:"format"`
	Thread string            `json:"thread"`
	NS     string            `json:"ns"`
	ID     string            `json:"id"`
	Parent string            `json:"parent"`
	Labels map[string]string `json:"labels"`
	Newest string            `json:"newest"`
	Last   string            `json:"last"`
	Parts  []*part           `json:"parts"`
}

// part is one value of a checkpoint. The field words holds the value's descriptor. The descriptor
// ends with the serialization format and the size, or with a list of sizes if the value is
// encrypted.
type part struct {
	text  json.RawMessage
	words []any
	data  []byte
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *part) UnmarshalJSON(text []byte) error {
	p.text = slices.Clone(text)
	return json.Unmarshal(text, &p.words)
}

// MarshalJSON implements json.Marshaler.
func (p *part) MarshalJSON() ([]byte, error) { return p.text, nil }

func (p *part) size() int {
	if len(p.words) == 0 || p.words[0] == "history" { // a descriptor of type "history" is followed by no data
		return 0
	}
	sizes, several := p.words[len(p.words)-1].([]any)
	if !several {
		sizes = p.words[len(p.words)-1:]
	}
	sum := 0
	for _, size := range sizes {
		n, ok := size.(float64)
		if !ok || n < 0 || n > hawser.MaxStateSize {
			return hawser.MaxStateSize + 1 // an invalid size: return a size larger than any state, so that parsing the checkpoint fails
		}
		sum += int(n)
	}
	return sum
}

// taskWrite is a pending write of a checkpoint: a value that a task has written to a channel.
type taskWrite struct {
	*part
	task, channel, kind string
	index               float64
}

// write parses the description of a checkpoint value as a task's write. It reports false unless the
// description has the form ["write", task, index, channel, path, kind, size].
func (p *part) write() (w taskWrite, ok bool) {
	if len(p.words) != 7 || p.words[0] != "write" {
		return w, false
	}
	w.part = p
	w.task, _ = p.words[1].(string)
	w.index, _ = p.words[2].(float64)
	w.channel, _ = p.words[3].(string)
	w.kind, _ = p.words[5].(string)
	return w, true
}

func parseThread(state []byte) (*checkpoint, error) {
	head, data, _ := bytes.Cut(state, []byte("\n"))
	t := new(checkpoint)
	d := json.NewDecoder(bytes.NewReader(head))
	d.DisallowUnknownFields()
	if err := d.Decode(t); err != nil || t.Format != 1 {
		return nil, errors.New("this node does not support the thread's format; upgrade the node, or answer in the program that asked")
	}
	for _, p := range t.Parts {
		if p == nil || p.size() > len(data) {
			return nil, errors.New("the thread's state is truncated")
		}
		p.data, data = data[:p.size()], data[p.size():]
	}
	return t, nil
}

// resume adds the write that LangGraph itself makes for Command(resume=answer).
func (t *checkpoint) resume(answer json.RawMessage) error {
	first := -1 // index in t.Parts of the first pending write of a task
	finished := map[string]bool{}
	var asking []taskWrite
	for i, p := range t.Parts {
		w, ok := p.write()
		if !ok {
			continue
		}
		if first < 0 {
			first = i
		}
		if w.channel == interruptChannel {
			asking = append(asking, w)
		}
		finished[w.task] = finished[w.task] || w.index >= 0
	}
	questions := 0
	for _, w := range asking {
		n := interrupts(w)
		if n == 0 {
			return errors.New("the thread is encrypted or uses a custom serializer; answer in the program that asked, with Command(resume=...)")
		}
		if !finished[w.task] {
			questions += n
		}
	}
	if questions != 1 {
		return fmt.Errorf("the thread has %d open questions; answer in the program that asked, with Command(resume={id: answer})", questions)
	}
	if w, _ := t.Parts[first].write(); w.task == resumeTask && w.channel == resumeChannel { // this write holds the answer to an earlier question
		t.Parts = slices.Delete(t.Parts, first, first+1)
	}
	text, err := json.Marshal([]any{"write", resumeTask, resumeIndex, resumeChannel, "", "json", len(answer)})
	t.Parts = slices.Insert(t.Parts, first, &part{text: text, data: answer})
	return err
}

// interrupts returns the number of questions that a task has asked, or 0 if only the task's program
// can decode them. The questions are stored as a list, which JavaScript encodes as JSON and Python
// as msgpack.
func interrupts(w taskWrite) int {
	var list []json.RawMessage
	switch {
	case w.kind == "json" && json.Unmarshal(w.data, &list) == nil:
		return len(list)
	case w.kind == "msgpack" && len(w.data) > 0 && w.data[0]&0xf0 == 0x90: // a fixarray, with up to 15 elements
		return int(w.data[0] & 0x0f)
	}
	return 0
}

func (t *checkpoint) pack() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b) // Encode appends the newline
	e.SetEscapeHTML(false)
	err := e.Encode(t)
	for _, p := range t.Parts {
		b.Write(p.data)
	}
	return b.Bytes(), err
}
