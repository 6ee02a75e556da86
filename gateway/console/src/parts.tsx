// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Parts that several screens use. Whatever they get is shown as text, never as markup.

import { type ComponentChildren, Fragment } from "preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import { ask, isForbidden, may } from "./api";
import { change, go, here, href, type Query } from "./route";
import { clock, command, duration, upright } from "./text";
import { useLoad, useNow } from "./use";

/** A name or other text of strangers. Its direction does not change the text around it. */
export function Name({ children }: { children: string }) {
  return <bdi>{upright(children)}</bdi>;
}

/** The name of an agent, which leads to it. The segments before the last one are pale. */
export function AgentLink({ name }: { name: string }) {
  const cut = name.lastIndexOf("/") + 1;
  return (
    <a class="agent" href={href("agent", name)}>
      <bdi>
        {cut > 0 && <span class="pale">{name.slice(0, cut)}</span>}
        {name.slice(cut)}
      </bdi>
    </a>
  );
}

/** The way from all agents to a prefix. */
export function Way({ name }: { name: string }) {
  const segments = name.split("/").filter(Boolean);
  return (
    <nav class="way" aria-label="Prefixes">
      <a href={href("agents")}>Agents</a>
      {segments.map((segment, i) => (
        <span key={segments.slice(0, i + 1).join("/")}>
          {" / "}
          <a
            href={href("agents", segments.slice(0, i + 1).join("/"))}
            aria-current={i === segments.length - 1 ? "location" : undefined}
          >
            <Name>{segment}</Name>
          </a>
        </span>
      ))}
    </nav>
  );
}

/** How long ago something was; the exact time for who points at it. */
export function Ago({ at }: { at: string }) {
  const now = useNow();
  const age = now - Date.parse(at);
  return (
    <time dateTime={at} title={clock(at, now)}>
      {age < 1500 ? "now" : `${duration(age)} ago`}
    </time>
  );
}

/** How long something has lasted. */
export function Lasting({ since }: { since: string }) {
  const now = useNow();
  return (
    <time dateTime={since} title={clock(since, now)}>
      {duration(now - Date.parse(since))}
    </time>
  );
}

/** A field whose text goes into the address as "find", together with other changes of the query. */
export function Find({ also = {} }: { also?: Query }) {
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useEffect(() => () => clearTimeout(timer.current), []);
  const find = (event: { currentTarget: HTMLInputElement }) => {
    const { value } = event.currentTarget;
    clearTimeout(timer.current);
    timer.current = setTimeout(() => go(change(here(), { find: value, ...also }), true), 250);
  };
  return (
    <label>
      Find <input type="search" defaultValue={here().query.find ?? ""} onInput={find} autocomplete="off" spellcheck={false} />
    </label>
  );
}

/** Commands to copy. */
export function Commands({ lines }: { lines: readonly string[] }) {
  const [isCopied, setCopied] = useState(false);
  const text = lines.join("\n");
  const shown = useRef<HTMLPreElement>(null);
  const copy = async () => {
    if (navigator.clipboard) await navigator.clipboard.writeText(text);
    else {
      // A page without TLS at another address has no such clipboard.
      getSelection()?.selectAllChildren(shown.current as Node);
      document.execCommand("copy");
    }
    setCopied(true);
    setTimeout(() => setCopied(false), 2000);
  };
  return (
    <div class="commands">
      <pre ref={shown}>{text}</pre>
      <button type="button" onClick={copy}>
        {isCopied ? "Copied" : "Copy"}
      </button>
    </div>
  );
}

/** Something that needs a person. */
export interface Need {
  /** Tells it from the others. */
  id: string;
  /** What is wrong. */
  cause: ComponentChildren;
  /** What it leads to. */
  follows?: string | undefined;
  /** Commands that help. */
  commands?: readonly string[] | undefined;
  /** The page of the manual that says more. */
  runbook?: string | undefined;
  since?: string | undefined;
  /** The place in the console that says more. */
  more?: { title: string; address: string };
  /** Agents cannot save. */
  isCritical?: boolean;
}

/** What needs a person, each with its cause, its consequence and what helps. */
export function Needs({ needs }: { needs: readonly Need[] }) {
  return (
    <ul class="needs">
      {needs.map((need) => (
        <li key={need.id} class={need.isCritical ? "critical" : ""}>
          <h3>{need.cause}</h3>
          <p>
            {need.follows} {need.since && <span class="pale">Since {clock(need.since)}.</span>}{" "}
            {need.more && <a href={need.more.address}>{need.more.title}</a>}
            {need.runbook?.startsWith("https://") && (
              <a href={need.runbook} rel="noreferrer">
                More
              </a>
            )}
          </p>
          {need.commands && need.commands.length > 0 && <Commands lines={need.commands} />}
        </li>
      ))}
    </ul>
  );
}

/** Says why there is nothing newer to show. */
export function Failure({ error }: { error: Error | undefined }) {
  if (!error) return null;
  if (isForbidden(error)) return <Allowed />;
  return (
    <p class="failure" role="alert">
      {error.message}
    </p>
  );
}

/** Keeps strangers' data in an unforeseen form from taking the rest of the page with it. It tries again when data changes. */
export function Guard({ children, data }: { children: ComponentChildren; data?: unknown }) {
  const [error, reset] = useErrorBoundary();
  useEffect(() => {
    if (error) reset();
  }, [data]);
  if (!error) return <Fragment>{children}</Fragment>;
  return (
    <p class="failure" role="alert">
      This cannot be shown: it does not have the form that it should have.
    </p>
  );
}

/** Stands for what is not there yet, and says why if it cannot be had. */
export function Pending({ error }: { error: Error | undefined }) {
  if (error) return <Failure error={error} />;
  return (
    <p class="pending" role="status">
      Loading…
    </p>
  );
}

/** Tells whether the person may read all agents below a prefix. Lists show only what the person may read. */
export function useSeesAll(namespace: string | undefined, prefix: string): boolean | undefined {
  return useLoad((signal) => may("verify", signal, namespace, prefix), [namespace, prefix], 30_000).data; // a call that needs them all
}

/** Says why there is nothing newer to show, or else that the role of the person shows only a part. */
export function Shortfall({ error, seesAll }: { error: Error | undefined; seesAll: boolean | undefined }) {
  return !error && seesAll === false ? <Allowed /> : <Failure error={error} />;
}

/** Returns the command that lets an identity read everything. */
function grantAll(identity: string): string {
  const words = identity.startsWith("-") ? ["--everywhere", "--", identity, "read"] : [identity, "read", "--everywhere"];
  return command("hawser", "access", "grant", ...words);
}

/** Leads to what the role of the person shows, where this is not part of it. */
function Allowed() {
  const known = useLoad(async (signal) => {
    const { identity } = await ask<{ identity: string }>("access/explain", { query: { action: "agents" }, signal });
    const { rules } = await ask<{ rules: { namespace: string; prefix: string }[] }>("access", { query: { identity }, signal });
    return { identity, rules };
  }, []).data;
  const { screen } = here();
  const places = known?.rules.filter((rule) => rule.prefix) ?? [];
  return (
    <div class="failure" role="alert">
      {known?.rules.length === 0 ? (
        <>
          <p>You have no role yet. An administrator gives you one:</p>
          <Commands lines={[grantAll(known.identity)]} />
        </>
      ) : (
        <p>
          Your role does not show all of this. {places.length > 0 && "You may see "}
          {places.map(({ namespace, prefix }) => (
            <span key={`${namespace}/${prefix}`}>
              <a
                href={href(["waiting", "history"].includes(screen) ? screen : "agents", prefix, {
                  ns: namespace === "default" ? undefined : namespace,
                })}
              >
                <Name>{prefix}</Name>
              </a>{" "}
            </span>
          ))}
        </p>
      )}
    </div>
  );
}
