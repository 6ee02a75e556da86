// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"html"
	"strings"
)

// Sizes of the picture, in pixels.
const (
	panelWidth, barHeight, barStep = 400, 14, 18
	labelWidth, numberWidth        = 110, 60
	panelHeight                    = 4*barStep + 40
	headHeight                     = 64
)

// chart draws each system's calls per second as an SVG bar chart, with one panel per workload.
func (r *report) chart() string {
	var works []workload
	for _, w := range allWorkloads {
		for _, s := range allSystems {
			if _, found := r.median(s.name, w.name); found {
				works = append(works, w)
				break
			}
		}
	}
	width, height := 2*panelWidth, headHeight+(len(works)+1)/2*panelHeight
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">`+"\n", width, height)
	fmt.Fprintf(&b, `<rect width="%d" height="%d" fill="#fff"/>`+"\n", width, height)
	text := func(x, y int, style, s string) {
		fmt.Fprintf(&b, `<text x="%d" y="%d" %s>%s</text>`+"\n", x, y, style, html.EscapeString(s))
	}
	text(10, 20, `font-size="15" font-weight="bold"`, "Calls per second; more is better")
	text(10, 38, `font-size="11" fill="#555"`, r.Machine.String())
	text(10, 53, `font-size="11" fill="#555"`, r.Command)
	for i, w := range works {
		x, y := 10+i%2*panelWidth, headHeight+i/2*panelHeight
		text(x, y+14, `font-weight="bold"`, w.title)
		most := 0.0
		for _, s := range allSystems {
			found, _ := r.median(s.name, w.name)
			most = max(most, found.PerSecond)
		}
		y += 22
		for _, s := range allSystems {
			found, ok := r.median(s.name, w.name)
			if !ok {
				continue
			}
			text(x, y+11, `fill="#333"`, s.title)
			length, colour, number := 0, "#9aa5b1", "failed"
			if s.name == "hawser" {
				colour = "#0b6e99"
			}
			if most > 0 && found.Error == "" {
				length = int(found.PerSecond / most * (panelWidth - labelWidth - numberWidth - 20))
				number = short(found.PerSecond)
			}
			fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>`+"\n", x+labelWidth, y, length, barHeight, colour)
			text(x+labelWidth+length+5, y+11, `fill="#333"`, number)
			y += barStep
		}
	}
	b.WriteString("</svg>\n")
	return b.String()
}
