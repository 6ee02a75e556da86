// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package anomaly finds outliers among an agent's metric vectors, compared with earlier vectors,
// and names the metrics that are responsible. It runs inside the agent's process.
//
//	d, err := anomaly.New(anomaly.Config{})
//	defer d.Close()
//	verdict, err := d.ObserveMap(time.Now(), map[string]float64{"latency_ms": 210, "errors": 0})
//
// The detector is an isolation forest (Liu, Ting and Zhou, "Isolation Forest", ICDM 2008): trees
// split random samples of the vectors at random values until each vector is isolated. A vector that
// is isolated after few splits is an outlier. The detector does not know what the metrics mean. It
// ignores trends, and scores each vector by itself.
//
// # Guarantees
//
// A [Detector] keeps the newest vectors, at most 10,000, and retrains as new vectors arrive. It
// scores each vector with a forest that was trained on earlier vectors. On machines of one kind,
// the same seed and the same vectors in the same order give the same verdicts. A rejected vector
// changes nothing. Memory and work are bounded.
//
// # Limitations
//
// The detector reports up to a tenth of the vectors ([Config.Contamination]) as outliers, even if
// nothing is wrong. So one anomaly means little: look for a rate well above that share. A lasting
// change becomes the new normal.
//
// A detector loses its vectors when its process ends. To keep them, put the detector into the
// configuration of a running agent (agent.Config.Anomalies), or use [Detector.Keep].
//
// # Goroutines
//
// The detector trains one forest at a time in a goroutine, and [Detector.Close] waits for that
// goroutine. The detector reads no clock: the caller passes a time with each vector.
package anomaly
