// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Looks up host names in Node.js, and remembers their addresses for an outage of the name server.

import { builtin, isNode } from "../base/runtime.js";

const lookupWait = 100; // ms for which a connection waits for the name server, if the name has resolved before
const maxHosts = 256;

interface Address {
  address: string;
  family: number;
}

/** Host names with their addresses, for another thread. */
export type KnownHosts = [name: string, addresses: Address[]][];

/** A host name with its last known addresses. */
class Host {
  readonly #name: string;
  addresses: Address[] = [];
  /** The last answer, which outlasts a report that the name no longer exists. */
  #lastAnswer: Address[] = [];
  /** The lookup in flight, which resolves to its error. */
  #lookup: Promise<Error | null> | undefined;

  constructor(name: string) {
    this.#name = name;
  }

  /** Returns the lookup in flight, or starts one. */
  refresh(): Promise<Error | null> {
    this.#lookup ??= new Promise<Error | null>((resolve) => {
      builtin?.("node:dns").lookup(this.#name, { all: true }, (error, found) => {
        if (this.addresses.length > 0) this.#lastAnswer = this.addresses;
        if (!error) this.addresses = found;
        // The addresses of a removed name may belong to another machine by now. Other systems than
        // Linux report this code also if the name server is unreachable.
        else if (error.code === "ENOTFOUND" && process.platform === "linux") this.addresses = [];
        resolve(error);
      });
    })
      .catch((error: Error) => error)
      .finally(() => {
        this.#lookup = undefined;
      });
    return this.#lookup;
  }

  /**
   * Returns the current addresses, or the last known ones if the name server is slow or down.
   * `isVerified` means that a certificate would reject another machine. The last known addresses then
   * also replace "no such host", which a failing search domain can cause.
   */
  async resolve(isVerified: boolean): Promise<[Address, ...Address[]]> {
    const known = () => (isVerified && this.addresses.length === 0 ? this.#lastAnswer : this.addresses);
    let timer: ReturnType<typeof setTimeout> | undefined;
    const error = await new Promise<Error | null>((resolve) => {
      if (known().length > 0) timer = setTimeout(resolve, lookupWait, null);
      void this.refresh().then(resolve);
    });
    clearTimeout(timer);
    const [first, ...others] = known();
    if (!first) throw error ?? new Error(`${this.#name} has no address`);
    return [first, ...others];
  }
}

const hosts = new Map<string, Host>(); // the least recently used host comes first

function hostOf(name: string): Host {
  const host = hosts.get(name) ?? new Host(name);
  hosts.delete(name);
  hosts.set(name, host);
  if (hosts.size > maxHosts) hosts.delete(hosts.keys().next().value as string);
  return host;
}

/** The `lookup` option for sockets. A socket that checks certificates also passes `isVerified`; see `Host.resolve`. */
export function lookup(
  name: string,
  { all }: { all?: boolean | undefined },
  done: (error: Error | null, found: string | Address[], family?: number) => void,
  isVerified = false,
): void {
  hostOf(name)
    .resolve(isVerified)
    .then(
      (found) => (all ? done(null, found) : done(null, found[0].address, found[0].family)),
      (error) => done(error, ""),
    );
}

/** Starts the first lookup of each URL's host, so that a later failover does not need the name server. */
export function prefetch(urls: string[]): void {
  if (!isNode || !builtin) return;
  for (const url of urls) {
    const name = new URL(url).hostname;
    const isAddress = /^(\[|[\d.]+$)/.test(name);
    if (!isAddress && !hosts.has(name)) void hostOf(name).refresh();
  }
}

/** Returns the addresses that this thread knows. */
export function knownHosts(): KnownHosts {
  return Array.from(hosts, ([name, host]) => [name, host.addresses]);
}

/** Takes over the addresses that another thread knows. */
export function rememberHosts(known: KnownHosts): void {
  for (const [name, addresses] of known) if (addresses.length > 0) hostOf(name).addresses = addresses;
}
