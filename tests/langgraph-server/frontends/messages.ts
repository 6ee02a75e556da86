// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

export const approval = { decisions: [{ type: "approve" }] };

export const input = (content: string) => ({ messages: [{ type: "human", content }] });

export const textOf = ({ content }: { content: unknown }): string =>
  Array.isArray(content) ? content.map((block) => block.text).join("") : String(content);
