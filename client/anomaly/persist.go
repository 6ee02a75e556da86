// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package anomaly

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/health/iforest"
)

// maxLearned is the number of vectors that survive a restart, unless MinTrain is larger. With 8
// metrics they take 64 KB.
const maxLearned = 1000

// Keep preserves the detector's training data across restarts in *learned, which the caller stores
// in the agent's state, a file or elsewhere. Call it before each observation. The first call loads
// *learned, so that the next vector can be scored. Later calls update *learned after each
// retraining. An empty value stays empty until there is data to store.
//
// If the value is damaged or has the format of another version of this package, the error matches
// hawser.ErrCorrupt. The detector then starts untrained, and later calls replace the value.
func (d *Detector) Keep(learned *[]byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.closed:
		return errClosed()
	case !d.kept:
		d.kept = true
		if len(*learned) == 0 {
			return nil
		}
		return d.resumeLocked(*learned)
	case d.forest != nil && d.begun != d.keptAt:
		d.keptAt = d.begun
		*learned = d.learnedLocked()
	}
	return nil
}

// resumeLocked loads the training data from before a restart.
func (d *Detector) resumeLocked(learned []byte) error {
	metrics, vectors, err := decode(learned)
	if err != nil {
		return &hawser.Error{Code: hawser.CodeCorrupt, Op: "anomaly detector", Msg: "cannot read the saved training data: " + err.Error()}
	}
	isFirst := d.begun == 0
	if d.learnLocked(metrics, vectors); isFirst {
		d.keptAt = d.begun // the loaded vectors are already stored, so they need not be stored again
	}
	return nil
}

// Learn loads metric sets that an earlier process observed, oldest first, without scoring them. It
// does nothing if training has already started. agent.Run calls Learn with the sets that the
// cluster stores.
func (d *Detector) Learn(sets []map[string]float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if metrics, vectors := iforest.Table(sets, MaxMetrics); len(metrics) > 0 && d.begun == 0 && !d.closed {
		d.learnLocked(metrics, vectors)
	}
}

// Unsent returns the metric sets observed since the last call, oldest first. If there are more than
// limit, it returns the newest. agent.Run sends them to the cluster.
func (d *Detector) Unsent(limit int) (sets []map[string]float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	items := d.vectors.items
	for back := min(d.unsent, limit); back > 0; back-- {
		set := map[string]float64{}
		for i, value := range items[(d.vectors.first+len(items)-back)%len(items)] {
			if !math.IsNaN(value) {
				set[d.cfg.Metrics[i]] = value
			}
		}
		sets = append(sets, set)
	}
	d.unsent = 0
	return sets
}

// learnLocked inserts older vectors before the observed vectors. If the detector already tracks
// some metrics, learnLocked drops the values of all other metrics.
func (d *Detector) learnLocked(metrics []string, vectors []float64) {
	if len(d.cfg.Metrics) == 0 {
		d.cfg.Metrics = metrics
	}
	before := d.vectors
	d.vectors = window[[]float64]{limit: d.cfg.Window}
	for row := range len(vectors) / len(metrics) {
		vector, isKnown := make([]float64, len(d.cfg.Metrics)), false
		for i, name := range d.cfg.Metrics {
			vector[i] = math.NaN()
			if of := slices.Index(metrics, name); of >= 0 {
				vector[i], isKnown = vectors[row*len(metrics)+of], true
			}
		}
		if isKnown {
			d.vectors.put(vector)
		}
	}
	for v := range before.all {
		d.vectors.put(*v)
	}
	switch missing := d.cfg.MinTrain - len(d.vectors.items); {
	case d.begun > 0:
	case missing > 0:
		d.next = d.seen + uint64(missing)
	default:
		d.beginLocked()
	}
}

// learnedLocked encodes an evenly spaced sample of the stored vectors.
func (d *Detector) learnedLocked() []byte {
	count := len(d.vectors.items)
	limit := max(maxLearned, d.cfg.MinTrain)
	step := uint64((count + limit - 1) / limit)
	width := len(d.cfg.Metrics)
	var vectors []float64
	number := d.seen - min(d.seen, uint64(count)) // number is the sequence number of the current vector; sampling by it makes the next call select the same vectors
	for v := range d.vectors.all {
		if number++; number%step == 0 {
			vectors = append(vectors, *v...)
			for range width - len(*v) {
				vectors = append(vectors, math.NaN())
			}
		}
	}
	return encode(d.cfg.Metrics, vectors)
}

// The encoded training data consists of magic, which ends with the format version; the number of
// metrics; the length and name of each metric; all vectors, with 8 bytes per value and NaN for a
// missing value; and a CRC-32C of everything before it. Counts and lengths are uvarints, and all
// other numbers are little endian.
const magic = "hawser anomaly 1\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encode(metrics []string, vectors []float64) []byte {
	data := binary.AppendUvarint([]byte(magic), uint64(len(metrics)))
	for _, name := range metrics {
		data = append(binary.AppendUvarint(data, uint64(len(name))), name...)
	}
	data = slices.Grow(data, 8*len(vectors)+4)
	for _, v := range vectors {
		data = binary.LittleEndian.AppendUint64(data, math.Float64bits(v))
	}
	return binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
}

// decode parses training data. Its allocations are bounded by the size of data.
func decode(data []byte) (metrics []string, vectors []float64, err error) {
	rest, ok := bytes.CutPrefix(data, []byte(magic))
	if !ok {
		return nil, nil, fmt.Errorf("the data does not begin with %q", magic)
	}
	if len(rest) < 4 || crc32.Checksum(data[:len(data)-4], castagnoli) != binary.LittleEndian.Uint32(data[len(data)-4:]) {
		return nil, nil, fmt.Errorf("checksum mismatch in %d bytes", len(data))
	}
	rest = rest[:len(rest)-4]
	count, rest, ok := uvarint(rest, MaxMetrics)
	for range count {
		var length uint64
		if length, rest, ok = uvarint(rest, uint64(len(rest))); !ok || length > uint64(len(rest)) {
			return nil, nil, fmt.Errorf("the data is truncated within the names of its %d metrics", count)
		}
		metrics, rest = append(metrics, string(rest[:length])), rest[length:]
	}
	width := len(metrics)
	if bad := (Config{Metrics: metrics}).badNames(); !ok || width == 0 || bad != "" || len(rest)%(8*width) != 0 || len(rest)/(8*width) > MaxWindow {
		return nil, nil, fmt.Errorf("%d bytes are not a whole number of vectors of the metrics %.200q", len(rest), metrics)
	}
	vectors = make([]float64, len(rest)/8)
	for i := range vectors {
		vectors[i] = math.Float64frombits(binary.LittleEndian.Uint64(rest[8*i:]))
		if math.IsInf(vectors[i], 0) {
			return nil, nil, fmt.Errorf("metric %q is %v", metrics[i%width], vectors[i])
		}
	}
	return metrics, vectors, nil
}

// uvarint decodes a number of at most limit, and returns the remaining data.
func uvarint(data []byte, limit uint64) (n uint64, rest []byte, ok bool) {
	n, size := binary.Uvarint(data)
	if size <= 0 || n > limit {
		return 0, nil, false
	}
	return n, data[size:], true
}
