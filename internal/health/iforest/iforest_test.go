// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package iforest

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: the average path length c(n) matches hand-computed values for small n. For large n, it is
// 1/n above the estimate in the Isolation Forest paper.
func TestAveragePaths(t *testing.T) {
	for n, want := range map[int]float64{0: 0, 1: 0, 2: 1, 3: 5.0 / 3, 4: 13.0 / 6, 5: 77.0 / 30} {
		if got := averagePaths[n]; math.Abs(got-want) > 1e-12 {
			t.Errorf("c(%d) = %v, want %v", n, got, want)
		}
	}
	const euler = 0.5772156649
	for _, n := range []float64{256, 1024} {
		estimate := 2*(math.Log(n-1)+euler) - 2*(n-1)/n
		if got := averagePaths[int(n)]; math.Abs(got-estimate-1/n) > 1/(n*n) {
			t.Errorf("c(%v) = %v, the paper's estimate is %v", n, got, estimate)
		}
	}
}

// known is a forest of two trees over the metrics a and b, of five vectors each:
//
//	a < 10: one vector                 b < 0: two vectors
//	else b < 2: three, else one        else: three vectors
func known() *Forest {
	return &Forest{
		trees: []tree{
			{
				{metric: 0, at: 10, left: 1},
				{metric: leaf, at: 1 + averagePaths[1]},
				{metric: 1, at: 2, left: 3},
				{metric: leaf, at: 2 + averagePaths[3]},
				{metric: leaf, at: 2 + averagePaths[1]},
			},
			{
				{metric: 1, at: 0, left: 1},
				{metric: leaf, at: 1 + averagePaths[2]},
				{metric: leaf, at: 1 + averagePaths[3]},
			},
		},
		scale:   2 * averagePaths[5],
		medians: []float64{20, 1},
	}
}

// Claim: a forest with known splits gives the paths, scores and causes that were computed by hand.
// A value equal to a split value goes to the upper child.
func TestForest_ByHand(t *testing.T) {
	f := known()
	for _, c := range []struct {
		vector []float64
		paths  [2]float64
	}{
		{[]float64{9, 5}, [2]float64{1, 1 + 5.0/3}},
		{[]float64{9, -1}, [2]float64{1, 2}},
		{[]float64{10, 1}, [2]float64{2 + 5.0/3, 1 + 5.0/3}},
		{[]float64{10, 2}, [2]float64{2, 1 + 5.0/3}},
		{[]float64{99, -1}, [2]float64{2 + 5.0/3, 2}},
	} {
		for i, want := range c.paths {
			if got := f.trees[i].path(c.vector); math.Abs(got-want) > 1e-12 {
				t.Errorf("%v, tree %d: path %v, want %v", c.vector, i, got, want)
			}
		}
		want := math.Pow(2, -(c.paths[0]+c.paths[1])/2/(77.0/30))
		if got := f.score(c.vector); math.Abs(got-want) > 1e-12 {
			t.Errorf("%v: score %v, want %v", c.vector, got, want)
		}
	}
	// In the two trees, the vector a=9, b=5 has the path lengths 1 and 8/3. Replacing metric a with
	// its median changes them to 2 and 8/3. Replacing metric b with its median does not change
	// them.
	vector := []float64{9, 5}
	causes := f.causes([]string{"a", "b"}, vector, f.score(vector))
	drop := math.Pow(2, -(1+8.0/3)/2/(77.0/30)) - math.Pow(2, -(2+8.0/3)/2/(77.0/30))
	if len(causes) != 1 || causes[0].Metric != "a" || causes[0].Value != 9 || causes[0].Median != 20 || math.Abs(causes[0].Drop-drop) > 1e-12 {
		t.Errorf("causes %+v, want a with a drop of %v", causes, drop)
	}
}

// Claim: a tree splits all separable vectors up to its height limit and adds c(n) for the rest. Two
// vectors have path length 1 and score 0.5. Equal vectors stay in the root.
func TestGrow_SmallTrees(t *testing.T) {
	grow := func(sample int, values ...float64) tree {
		return newTreeBuilder(values, 1, sample, rand.New(rand.NewPCG(1, 1))).grow()
	}
	two := grow(2, 0, 10)
	if len(two) != 3 || two[0].metric != 0 || two[0].at <= 0 || two[0].at > 10 || two.path([]float64{0}) != 1 || two.path([]float64{10}) != 1 {
		t.Errorf("of two vectors: %+v", two)
	}
	if alike := grow(4, 7, 7, 7, 7); len(alike) != 1 || math.Abs(alike.path([]float64{7})-13.0/6) > 1e-12 {
		t.Errorf("of vectors that are alike: %+v", alike)
	}
	// A tree always isolates the outlier with its first split, and cannot split the other vectors
	// because they are equal.
	if outliers := grow(4, 7, 7, 9, 7); outliers.path([]float64{9}) != 1 || math.Abs(outliers.path([]float64{7})-(1+5.0/3)) > 1e-12 {
		t.Errorf("of vectors of which one is another: %+v", outliers)
	}
	// A tree must also separate two adjacent floats, and two extreme values.
	for _, pair := range [][2]float64{{1, math.Nextafter(1, 2)}, {-math.MaxFloat64, math.MaxFloat64}, {0, math.SmallestNonzeroFloat64}, {-math.SmallestNonzeroFloat64, 0}} {
		if got := grow(2, pair[0], pair[1]); len(got) != 3 || got.path(pair[:1]) != 1 || got.path(pair[1:]) != 1 {
			t.Errorf("of %v: %+v", pair, got)
		}
	}
	values := make([]float64, 256)
	for i := range values {
		values[i] = math.Pow(2, float64(i)) // isolating such values takes up to 255 splits
	}
	deep := grow(256, values...)
	for i, n := range deep {
		if n.metric == leaf && n.at > 8+averagePaths[256-8] {
			t.Errorf("leaf %d of %d has a path of %v", i, len(deep), n.at)
		}
	}
}

// Claim: between returns a value above low and at most high, even with rounding.
func TestBetween(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		low, high := math.Float64frombits(random.Uint64()), math.Float64frombits(random.Uint64())
		if random.IntN(4) == 0 {
			high = math.Nextafter(low, math.Inf(1))
		}
		if math.IsInf(low, 0) || math.IsInf(high, 0) || !(low < high) {
			continue
		}
		for _, part := range []float64{0, random.Float64(), 1 - 0x1p-53} {
			if v := between(low, high, part); v <= low || v > high {
				t.Fatalf("%v of the way from %v to %v is %v", part, low, high, v)
			}
		}
	}
}

func testConfig(metrics int) Config {
	cfg := Config{MinTrain: 100, Trees: 100, Subsample: 256, Contamination: 0.1}
	for i := range metrics {
		cfg.Metrics = append(cfg.Metrics, fmt.Sprintf("m%d", i))
	}
	return cfg
}

// gaussians returns vectors around centers, whose values have a deviation of 1.
func gaussians(random *rand.Rand, count, width int, centers ...float64) []float64 {
	vectors := make([]float64, 0, count*width)
	for i := range count {
		for range width {
			vectors = append(vectors, centers[i%len(centers)]+random.NormFloat64())
		}
	}
	return vectors
}

// Claim: scores have the properties in section 2 of the Isolation Forest paper. They lie between 0
// and 1, are 0.5 for identical vectors, average about 0.5 without outliers, are well below 0.5
// inside a cluster, and approach 1 with distance. Ten percent of the training vectors exceed the
// threshold, or none if all are equal.
func TestTrain_Properties(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 3))
	cfg := testConfig(2)
	alike := Train(cfg, make([]float64, 2*1000), 1)
	if s := alike.score([]float64{0, 0}); math.Abs(s-0.5) > 1e-12 || s > alike.threshold {
		t.Errorf("all are alike: score %v, threshold %v", s, alike.threshold)
	}
	even := make([]float64, 2*1000)
	for i := range even {
		even[i] = random.Float64()
	}
	f := Train(cfg, even, 1)
	sum, above := 0.0, 0
	for i := range 1000 {
		s := f.score(even[2*i : 2*i+2])
		if sum += s; s > f.threshold {
			above++
		}
	}
	if mean := sum / 1000; math.Abs(mean-0.5) > 0.05 || above > 100 || above < 30 {
		t.Errorf("spread evenly: mean score %v, %d above the threshold of %v", mean, above, f.threshold)
	}
	crowd := gaussians(random, 255, 2, 0)
	last := 0.0
	for _, distance := range []float64{0, 3, 6, 12, 1000} {
		all := append(slices.Clone(crowd), distance, distance)
		f := Train(cfg, all, 1)
		s := f.score([]float64{distance, distance})
		t.Logf("at a distance of %v: score %.3f", distance, s)
		if s <= last || s >= 1 || distance == 0 && s > 0.45 || distance == 1000 && s < 0.85 {
			t.Errorf("at a distance of %v: score %v, %v nearer", distance, s, last)
		}
		last = s
	}
}

// auc returns the area under the ROC curve: the probability that an outlier scores higher than a
// normal vector, computed from ranks (Mann and Whitney).
func auc(outliers, usual []float64) float64 {
	type scored struct {
		score float64
		odd   bool
	}
	var all []scored
	for _, s := range outliers {
		all = append(all, scored{s, true})
	}
	for _, s := range usual {
		all = append(all, scored{s, false})
	}
	slices.SortFunc(all, func(a, b scored) int { return cmp.Compare(a.score, b.score) })
	ranks := 0.0
	for first := 0; first < len(all); {
		end := first
		for end < len(all) && all[end].score == all[first].score {
			end++
		}
		for i := first; i < end; i++ {
			if all[i].odd {
				ranks += float64(first+end+1) / 2 // the mean rank of ties
			}
		}
		first = end
	}
	n := float64(len(outliers))
	return (ranks - n*(n+1)/2) / n / float64(len(usual))
}

// Claim: the test helper auc computes the area under the ROC curve correctly.
func TestAUC(t *testing.T) {
	for _, c := range []struct {
		odd, usual []float64
		want       float64
	}{
		{[]float64{3, 4}, []float64{1, 2}, 1},
		{[]float64{1, 2}, []float64{3, 4}, 0},
		{[]float64{1, 1}, []float64{1, 1}, 0.5},
		{[]float64{2, 4}, []float64{1, 3}, 0.75},
	} {
		if got := auc(c.odd, c.usual); got != c.want {
			t.Errorf("%v against %v: %v, want %v", c.odd, c.usual, got, c.want)
		}
	}
}

// outlier returns a vector drawn uniformly from a box around the centers, at a distance of at least
// apart from each.
func outlier(random *rand.Rand, width int, apart float64, centers []float64) []float64 {
	for {
		v, nearest := make([]float64, width), math.Inf(1)
		for i := range v {
			v[i] = 30*random.Float64() - 15
		}
		for _, c := range centers {
			sum := 0.0
			for _, x := range v {
				sum += (x - c) * (x - c)
			}
			nearest = min(nearest, math.Sqrt(sum))
		}
		if nearest >= apart {
			return v
		}
	}
}

// Claim: outliers among clusters are detected with an AUC of at least 0.95 for every seed. Method:
// train on 1,900 vectors in Gaussian clusters of deviation 1 and 100 uniform outliers at least 4
// from each center, with eight sets of each kind. Outliers that may fall inside a cluster are
// harder to detect, and their AUC is only for comparison.
func TestTrain_FindsOutliers(t *testing.T) {
	testutil.Medium(t)
	const sets = 8
	for _, c := range []struct {
		width   int
		apart   float64
		centers []float64
		want    float64
	}{
		{2, 4, []float64{0}, 0.95},
		{2, 4, []float64{-5, 0, 5}, 0.95},
		{8, 4, []float64{-5, 0, 5}, 0.95},
		{32, 4, []float64{-5, 5}, 0.95},
		{2, 0, []float64{-5, 0, 5}, 0.9},
	} {
		lowest, sum := 1.0, 0.0
		for seed := range uint64(sets) {
			random := rand.New(rand.NewPCG(seed, 4))
			vectors := gaussians(random, 1900, c.width, c.centers...)
			for range 100 {
				vectors = append(vectors, outlier(random, c.width, c.apart, c.centers)...)
			}
			cfg := testConfig(c.width)
			cfg.Seed = seed
			f := Train(cfg, vectors, 1)
			var scores []float64
			for i := range 2000 {
				scores = append(scores, f.score(vectors[i*c.width:(i+1)*c.width]))
			}
			a := auc(scores[1900:], scores[:1900])
			lowest, sum = min(lowest, a), sum+a
		}
		t.Logf("%d metrics, %d clusters, outliers at least %v apart: AUC %.4f in the mean, %.4f at least", c.width, len(c.centers), c.apart, sum/sets, lowest)
		if lowest < c.want {
			t.Errorf("%d metrics, %d clusters, outliers at least %v apart: AUC %v, want %v", c.width, len(c.centers), c.apart, lowest, c.want)
		}
	}
}

// Claim: the anomalous metric is reported first, regardless of its scale. With two anomalous
// metrics, both come first almost as often. Method: shift one or two of 6 random metrics by 8
// deviations; the others are occasionally anomalous by chance.
func TestCauses_NameTheMetric(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 5))
	const width, rounds = 6, 1000
	scales := []float64{1, 1000, 0.001, 1, 50, 1e6}
	vector := func() []float64 {
		v := gaussians(random, 1, width, 0)
		for i := range v {
			v[i] *= scales[i]
		}
		return v
	}
	var vectors []float64
	for range 2000 {
		vectors = append(vectors, vector()...)
	}
	cfg := testConfig(width)
	f := Train(cfg, vectors, 1)
	one, two := 0, 0
	for i := range rounds {
		v := vector()
		a, b := i%width, (i+1+i/width%(width-1))%width
		v[a] = 8 * scales[a]
		if causes := f.causes(cfg.Metrics, v, f.score(v)); len(causes) > 0 && causes[0].Metric == cfg.Metrics[a] && causes[0].Value == v[a] {
			one++
		}
		v[b] = -8 * scales[b]
		want := []string{cfg.Metrics[a], cfg.Metrics[b]}
		if causes := f.causes(cfg.Metrics, v, f.score(v)); len(causes) > 1 && slices.Contains(want, causes[0].Metric) && slices.Contains(want, causes[1].Metric) {
			two++
		}
	}
	t.Logf("of %d: one metric named first %d times, two %d times", rounds, one, two)
	if one < rounds*93/100 || two < rounds*88/100 {
		t.Errorf("of %d: one metric named first %d times, two %d times", rounds, one, two)
	}
}

const benchVectors = 10_000

// These benchmarks measure scoring, attribution and training.
func BenchmarkScore(b *testing.B) {
	vectors := gaussians(rand.New(rand.NewPCG(6, 6)), benchVectors, 8, -5, 0, 5)
	cfg := testConfig(8)
	f := Train(cfg, vectors, 1)
	b.Run("score", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			row := i * 7919 % benchVectors
			f.score(vectors[row*8 : row*8+8])
		}
	})
	b.Run("causes", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			row := i * 7919 % benchVectors
			f.causes(cfg.Metrics, vectors[row*8:row*8+8], 1)
		}
	})
}

func BenchmarkTrain(b *testing.B) {
	vectors := gaussians(rand.New(rand.NewPCG(6, 6)), benchVectors, 8, -5, 0, 5)
	cfg := testConfig(8)
	b.ReportAllocs()
	for number := uint64(0); b.Loop(); number++ {
		Train(cfg, vectors, number)
	}
}
