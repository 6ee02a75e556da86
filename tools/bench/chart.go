// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

// Sizes of the picture, in pixels.
const (
	panelWidth, barHeight, barStep = 420, 13, 17
	labelWidth, numberWidth        = 145, 85
	titleHeight, panelGap          = 22, 12
	headHeight                     = 50
)

// headlines lists the workloads of the chart, two per row.
var headlines = []string{"leader-killed", "leader-frozen", "transfer-16", "two-phase-16", "save-1", "save-64", "restore-64", "histories-64"}

// panel holds the median results of one workload.
type panel struct {
	work workload
	bars []result
}

// panels omits the floor, whose bars would dwarf the others.
func (r *report) panels() (panels []panel) {
	for _, name := range headlines {
		p := panel{work: allWorkloads[slices.Index(names(allWorkloads), name)]}
		for _, s := range allSystems {
			if x, found := r.median(s.name, name); found && s.name != "floor" {
				p.bars = append(p.bars, x)
			}
		}
		if len(p.bars) > 0 {
			panels = append(panels, p)
		}
	}
	return panels
}

// chart draws the headline results as an SVG bar chart.
func (r *report) chart() string {
	var c canvas
	c.text(10, 20, `font-size="15" font-weight="bold"`, "Failover in ms (less is better), and calls per second (more is better)")
	c.text(10, 38, `font-size="11" fill="#555"`, "Medians of make bench-peers on "+r.Machine.String())
	y := headHeight
	for row := range slices.Chunk(r.panels(), 2) {
		bars := 0
		for i, p := range row {
			c.panel(10+i*panelWidth, y, p)
			bars = max(bars, len(p.bars))
		}
		y += titleHeight + bars*barStep + panelGap
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="#fff"/>
%s</svg>
`, 2*panelWidth, y, c.String())
}

// canvas collects SVG elements.
type canvas struct{ strings.Builder }

func (c *canvas) text(x, y int, style, s string) {
	fmt.Fprintf(&c.Builder, `<text x="%d" y="%d" %s>%s</text>`+"\n", x, y, style, html.EscapeString(s))
}

func (c *canvas) panel(x, y int, p panel) {
	c.text(x, y+14, `font-weight="bold"`, p.work.title)
	unit := "/s"
	if p.work.isFailover() {
		unit = " ms"
	}
	longest := slices.MaxFunc(p.bars, compareFigures).figure()
	for i, bar := range p.bars {
		top := y + titleHeight + i*barStep
		length, colour, number := 0, "#9aa5b1", "failed"
		if bar.System == "hawser" {
			colour = "#0b6e99"
		}
		if longest > 0 && bar.Error == "" {
			length = max(1, int(bar.figure()/longest*(panelWidth-labelWidth-numberWidth)))
			number = short(bar.figure()) + unit
		}
		c.text(x, top+11, `fill="#333"`, titleOf(bar.System))
		fmt.Fprintf(&c.Builder, `<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>`+"\n", x+labelWidth, top, length, barHeight, colour)
		c.text(x+labelWidth+length+5, top+11, `fill="#333"`, number)
	}
}
