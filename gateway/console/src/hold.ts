// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A busy agent's screen follows its newest version until the user starts to read.

import type { RefObject } from "preact";
import { useEffect, useRef } from "preact/hooks";

/**
 * Calls `hold` when the user scrolls, or clicks or selects inside `box`. Clicks on links are
 * ignored, because they navigate away.
 */
export function useHold(box: RefObject<HTMLElement | null>, hold: () => void): void {
  const current = useRef(hold);
  current.current = hold;
  useEffect(() => {
    const end = new AbortController();
    const listening = { signal: end.signal, capture: true };
    const page = document.documentElement.style;
    const scrolled = () => {
      // Keep a shorter version from scrolling the page up, so that only the user scrolls. See also
      // .following in style.css.
      page.minHeight = `${scrollY + innerHeight}px`;
      if (scrollY > 0) current.current();
    };
    const touched = ({ target }: Event) => {
      if (target instanceof Element && box.current?.contains(target) && !target.closest("a")) current.current();
    };
    const selected = () => {
      const selection = getSelection();
      if (box.current && selection?.isCollapsed === false && selection.containsNode(box.current, true)) current.current();
    };
    addEventListener("scroll", scrolled, listening);
    addEventListener("pointerdown", touched, listening);
    addEventListener("click", touched, listening); // the keyboard triggers clicks without a pointer event
    document.addEventListener("selectionchange", selected, listening);
    return () => {
      end.abort();
      page.minHeight = "";
    };
  }, []);
}
