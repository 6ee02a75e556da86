// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Draws a graph as SVG, and marks its current nodes. dagre computes the positions.

import { Graph, layout, type Point } from "@dagrejs/dagre";
import type { AssistantGraph } from "@langchain/langgraph-sdk";
import { element, shape } from "./dom";

const font = "14px system-ui, sans-serif"; // as in page.css
const nodeHeight = 34;
const terminals = new Map([
  ["__start__", "start"],
  ["__end__", "end"],
]);

function widthOf(text: string): number {
  const context = element("canvas").getContext("2d") as CanvasRenderingContext2D;
  context.font = font;
  return Math.ceil(context.measureText(text).width);
}

/** Returns a path through the first and last point, with rounded corners at the other points. */
function curve(points: Point[]): string {
  const parts = points.map(({ x, y }, i) => {
    const next = points[i + 1];
    if (i === 0) return `M${x},${y}`;
    return next ? `Q${x},${y} ${(x + next.x) / 2},${(y + next.y) / 2}` : `L${x},${y}`;
  });
  return parts.join(" ");
}

function arrowhead(): SVGElement {
  const box = { viewBox: "0 0 8 8", refX: 8, refY: 4, markerWidth: 6, markerHeight: 6 };
  return shape("marker", { id: "arrow", orient: "auto", ...box }, shape("path", { d: "M0,0 L8,4 L0,8 z" }));
}

/** The drawing in a container that can scroll. */
export class Drawing {
  #container: HTMLElement;
  #nodes = new Map<string, SVGElement>();

  constructor(container: HTMLElement) {
    this.#container = container;
  }

  /** Shows a text instead of a graph. */
  explain(text: string): void {
    this.#nodes.clear();
    this.#container.replaceChildren(element("p", {}, text));
  }

  /** Draws a graph. */
  draw({ nodes, edges }: AssistantGraph): void {
    const key = (id: string | number) => `node ${id}`; // dagre uses ids as the keys of objects
    const labelOf = (id: string | number) => terminals.get(String(id)) ?? String(id);
    const placed = new Graph({ multigraph: true }).setGraph({ nodesep: 24, ranksep: 38, marginx: 12, marginy: 12 });
    for (const { id } of nodes) placed.setNode(key(id), { width: widthOf(labelOf(id)) + 32, height: nodeHeight });
    edges.forEach(({ source, target, data }, i) => {
      const label = data == null ? {} : { width: widthOf(String(data)), height: 16, labelpos: "c" };
      placed.setEdge(key(source), key(target), label, String(i));
    });
    layout(placed);

    const lines = edges.map(({ source, target, data, conditional }, i) => {
      const { points, x, y } = placed.edge(key(source), key(target), String(i));
      const line = shape("path", { d: curve(points), "marker-end": "url(#arrow)" });
      const label = data == null ? [] : [shape("text", { x, y }, String(data))];
      return shape("g", { class: conditional ? "edge conditional" : "edge", "aria-hidden": "true" }, line, ...label);
    });
    this.#nodes.clear();
    for (const { id } of nodes) {
      const { x, y, width, height } = placed.node(key(id));
      const isTerminal = terminals.has(String(id));
      const box = shape("rect", { x: x - width / 2, y: y - height / 2, width, height, rx: isTerminal ? height / 2 : 6 });
      const attributes = { class: isTerminal ? "node terminal" : "node", role: "listitem" };
      this.#nodes.set(String(id), shape("g", attributes, box, shape("text", { x, y }, labelOf(id))));
    }
    const { width, height } = placed.graph();
    const attributes = { width, height, viewBox: `0 0 ${width} ${height}`, role: "list", "aria-label": "Nodes" };
    this.#container.replaceChildren(shape("svg", attributes, arrowhead(), ...lines, ...this.#nodes.values()));
  }

  /** Marks the current nodes, and scrolls to a node that has just become current. */
  mark(names: string[]): void {
    for (const [name, node] of this.#nodes) {
      if (!names.includes(name)) node.removeAttribute("aria-current");
      else if (!node.hasAttribute("aria-current")) {
        node.setAttribute("aria-current", "step");
        this.#center(node);
      }
    }
  }

  /** Scrolls only the container. `scrollIntoView` would also move the page, and the starting point of the Tab key. */
  #center(node: SVGElement): void {
    const [inner, outer] = [node.getBoundingClientRect(), this.#container.getBoundingClientRect()];
    this.#container.scrollBy(
      inner.x + inner.width / 2 - (outer.x + outer.width / 2),
      inner.y + inner.height / 2 - (outer.y + outer.height / 2),
    );
  }
}
