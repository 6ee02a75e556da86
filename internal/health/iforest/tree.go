// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package iforest

import (
	"math/bits"
	"math/rand/v2"
)

// averagePaths holds c(n) from equation 1 of the paper, the average path length of an unsuccessful
// search in a binary search tree of n keys:
//
//	c(n) = 2 H(n-1) - 2 (n-1) / n
//
// It uses exact harmonic numbers. The paper's estimate ln(i) + 0.5772 is poor for small leaves,
// where it is used most: it gives 0.15 for c(2) instead of 1.
var averagePaths = func() (c [MaxSubsample + 1]float64) {
	harmonic := 0.0
	for n := 2; n < len(c); n++ {
		harmonic += 1 / float64(n-1)
		c[n] = 2*harmonic - 2*float64(n-1)/float64(n)
	}
	return c
}()

// leaf is the value of node.metric that marks a leaf.
const leaf = -1

// node is a node of an isolation tree.
type node struct {
	// at is the split value of an inner node. In a leaf, at is the path length: the leaf's depth
	// plus the estimated depth of the subtree that the height limit cut off.
	at     float64
	metric int32
	// left is the index of the child for values below at. The right child follows it.
	left int32
}

// tree is an isolation tree; the first node is its root.
type tree []node

// path returns the path length of a vector in the tree, as in algorithm 3 of the Isolation Forest
// paper.
func (t tree) path(vector []float64) float64 {
	n := &t[0]
	for n.metric != leaf {
		child := n.left
		if vector[n.metric] >= n.at {
			child++
		}
		n = &t[child]
	}
	return n.at
}

// treeBuilder builds trees. It is not safe for concurrent use.
type treeBuilder struct {
	vectors []float64 // the training vectors, concatenated, with width values each
	width   int
	sample  int // how many vectors are in a tree
	random  *rand.Rand

	rows    []int32 // vector indexes, shuffled in place
	metrics []int32 // metric indexes, shuffled in place
}

func newTreeBuilder(vectors []float64, width, sample int, random *rand.Rand) *treeBuilder {
	g := &treeBuilder{vectors: vectors, width: width, sample: sample, random: random, rows: make([]int32, len(vectors)/width), metrics: make([]int32, width)}
	for i := range g.rows {
		g.rows[i] = int32(i)
	}
	for i := range g.metrics {
		g.metrics[i] = int32(i)
	}
	return g
}

// grow builds a tree from a random sample of the vectors, drawn without replacement.
func (g *treeBuilder) grow() tree {
	for i := range g.sample {
		j := i + g.random.IntN(len(g.rows)-i)
		g.rows[i], g.rows[j] = g.rows[j], g.rows[i]
	}
	t := make(tree, 1, 2*g.sample-1)
	limit := bits.Len(uint(g.sample - 1)) // height limit: log2 of the sample size, rounded up
	return g.fill(t, 0, g.rows[:g.sample], 0, limit)
}

// fill builds the subtree at index at from rows.
func (g *treeBuilder) fill(t tree, at int, rows []int32, depth, limit int) tree {
	if depth < limit {
		if metric, value, ok := g.choose(rows); ok {
			left := len(t)
			t[at] = node{metric: metric, at: value, left: int32(left)}
			t = append(t, node{}, node{})
			below := g.partition(rows, metric, value)
			t = g.fill(t, left, rows[:below], depth+1, limit)
			return g.fill(t, left+1, rows[below:], depth+1, limit)
		}
	}
	t[at] = node{metric: leaf, at: float64(depth) + averagePaths[len(rows)]}
	return t
}

// choose picks a random metric in which the rows differ, and a random value that splits them into
// two non-empty groups. It returns false if all rows are equal.
func (g *treeBuilder) choose(rows []int32) (metric int32, value float64, ok bool) {
	for i := range g.metrics {
		j := i + g.random.IntN(len(g.metrics)-i)
		g.metrics[i], g.metrics[j] = g.metrics[j], g.metrics[i]
		metric = g.metrics[i]
		if low, high := g.span(rows, metric); low < high {
			return metric, between(low, high, g.random.Float64()), true
		}
	}
	return leaf, 0, false
}

// between interpolates between low and high by the fraction part. The result is greater than low
// and at most high. It does not overflow, and rounds identically on machines with fused
// multiply-add.
func between(low, high, part float64) float64 {
	value := float64(low*(1-part)) + float64(high*part)
	if value <= low || value > high {
		return high
	}
	return value
}

// span returns the minimum and maximum of a metric over rows.
func (g *treeBuilder) span(rows []int32, metric int32) (low, high float64) {
	low = g.value(rows[0], metric)
	high = low
	for _, row := range rows[1:] {
		v := g.value(row, metric)
		low, high = min(low, v), max(high, v)
	}
	return low, high
}

// partition moves the rows whose metric is below value to the front, and returns their count.
func (g *treeBuilder) partition(rows []int32, metric int32, value float64) int {
	below := 0
	for i, row := range rows {
		if g.value(row, metric) < value {
			rows[i], rows[below] = rows[below], rows[i]
			below++
		}
	}
	return below
}

func (g *treeBuilder) value(row, metric int32) float64 {
	return g.vectors[int(row)*g.width+int(metric)]
}
