// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the differences between two versions.

import { useState } from "preact/hooks";
import type { Change, Difference, Edit } from "./api";
import { compareStored } from "./compare";
import { Name, Pending } from "./components";
import { parse } from "./decode";
import { bytes, capitalize, count, digits } from "./format";
import { useLoad } from "./hooks";
import { LongText, Value } from "./value";
import { pairOf, type Reading } from "./version-data";

/** Lists the differences between a version and an earlier one. */
export function Changes({ reading, compare }: { reading: Reading; compare: () => void }) {
  const { version, before, difference, writers = [] } = reading;
  if (before === 0) return <p>This is the first version.</p>;
  if (!difference) {
    return (
      <button type="button" onClick={compare}>
        Compare the states, about {bytes(version.size)} each
      </button>
    );
  }
  const changed = difference.changes.length + difference.ranges.length;
  return (
    <>
      <p class="muted">
        {changed === 0 ? "Nothing changed" : `${capitalize(count(changed, "change"))}${difference.truncated ? " and more" : ""}`}{" "}
        since version {before}.
        {changed > 0 && writers.length > 0 && (
          <>
            {" "}
            Written by <Name>{writers.join(", ")}</Name>.
          </>
        )}
        {difference.truncated && " “State” shows the whole version."}
      </p>
      <List key={`${before} ${version.version}`} reading={reading} difference={difference} />
    </>
  );
}

function List({ reading, difference }: { reading: Reading; difference: Difference }) {
  const [opened, setOpened] = useState<readonly number[]>([]);
  const needsValues = opened.some((i) => difference.changes[i]?.shortened);
  const full = useLoad(async (signal) => (needsValues ? compareStored(pairOf(reading), signal, true) : undefined), [needsValues]);
  return (
    <dl class="changes">
      {difference.changes.map((one, i) => {
        const isOpen = opened.includes(i);
        const whole = one.shortened ? full.data?.changes[i] : one;
        return (
          <div key={i} class={one.change}>
            <dt>
              <Name>{one.path || "the whole state"}</Name> <span class="muted">{one.change}</span>
            </dt>
            {one.edits && (
              <dd>
                <Edits edits={one.edits} />
              </dd>
            )}
            {isOpen && whole ? <WholeValues of={whole} /> : !one.edits && <Values of={one} />}
            {isOpen && !whole && (
              <dd>
                <Pending error={full.error} />
              </dd>
            )}
            {!isOpen && (one.shortened || one.edits) && (
              <dd>
                <button type="button" onClick={() => setOpened([...opened, i])}>
                  Show the whole {one.edits ? "text" : "value"}
                </button>
              </dd>
            )}
          </div>
        );
      })}
      {difference.edits && (
        <div>
          <dt>Changed passages</dt>
          <dd>
            <Edits edits={difference.edits} />
          </dd>
        </div>
      )}
      {difference.ranges.map((one) => (
        <div key={one.new_start}>
          <dt>
            Bytes {digits(one.new_start)} to {digits(one.new_end)}
          </dt>
          <dd>
            {bytes(one.new_end - one.new_start)} replaced {bytes(one.old_end - one.old_start)}
          </dd>
        </div>
      ))}
    </dl>
  );
}

/** Shows the changed passages of a text, each in its context. */
export function Edits({ edits }: { edits: readonly Edit[] }) {
  return (
    <div class="edits">
      {edits.map((edit, i) => (
        <div key={i} dir="auto">
          {edit.before}
          {edit.old && <del>{edit.old}</del>}
          {edit.new && <ins>{edit.new}</ins>}
          {edit.after}
        </div>
      ))}
    </div>
  );
}

function Values({ of }: { of: Change }) {
  return (
    <>
      {of.old !== undefined && (
        <dd>
          <del>
            <LongText text={of.old} />
          </del>
        </dd>
      )}
      {of.new !== undefined && (
        <dd>
          <ins>
            <LongText text={of.new} />
          </ins>
        </dd>
      )}
    </>
  );
}

function WholeValues({ of }: { of: Change }) {
  if (of.shortened) return <dd class="muted">The value is too large for a comparison. “State” shows it.</dd>;
  const sides = [
    ["Before", of.old],
    ["After", of.new],
  ] as const;
  return (
    <>
      {sides.map(
        ([title, json]) =>
          json !== undefined && (
            <dd key={title} class="whole">
              {of.change === "changed" && <div class="muted">{title}</div>}
              <Value value={parse(json) ?? json} isWhole />
            </dd>
          ),
      )}
    </>
  );
}
