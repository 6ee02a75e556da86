// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the text of a message.

import { useLayoutEffect, useRef } from "preact/hooks";
import { renderMarkdown } from "./markdown";

/** Shows an agent's text as Markdown, and the text of any other speaker as it was written. */
export function Speech({ who, text }: { who: string; text: string }) {
  const isLiteral = ["Person", "Tool", "Instructions"].includes(who); // ADK names an agent instead of its role
  return isLiteral ? <p>{text}</p> : <Markdown text={text} />;
}

function Markdown({ text }: { text: string }) {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => box.current?.replaceChildren(renderMarkdown(text)), [text]);
  return <div ref={box} class="markdown" dir="auto" />;
}
