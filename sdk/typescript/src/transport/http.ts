// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The HTTP transport, with retries and failover between nodes.

import { invalid } from "../base/errors.js";
import type { Answer, Call } from "./call.js";
import { ClusterClock } from "./clock.js";
import { type CredentialSettings, Credentials } from "./credentials.js";
import { Folder, type FolderSettings } from "./folder.js";
import { type KnownHosts, knownHosts, prefetch, rememberHosts } from "./host.js";
import { Nodes } from "./nodes.js";
import { CallProgress } from "./retry.js";
import { Transfer, Transfers } from "./transfers.js";

/** The settings that another thread needs to call the same nodes with the same credentials. */
export interface Settings extends CredentialSettings {
  urls: string;
  folder?: FolderSettings | undefined;
  cluster: string;
  hosts?: KnownHosts;
}

/** Sends requests to nodes, and retries retryable errors until the timeout. */
export class Transport {
  readonly clock = new ClusterClock(() => this.call("GET", "cluster"));
  readonly #given: string;
  readonly #nodes: Nodes;
  readonly #timeout: number;
  readonly #transfers = new Transfers();
  #hasCalled = false;

  /**
   * For a `file:` URL, `folder` is set and `urls` is empty. The node that runs on that folder then
   * provides the only address and the token.
   */
  constructor(urls: string, timeout: number, credentials: Credentials, folder?: Folder, cluster?: string) {
    this.#nodes = new Nodes(urls, credentials, folder, cluster);
    this.#given = urls;
    this.#timeout = timeout;
  }

  /** Recreates the transport of another thread. Each of its calls needs a `timeout`. */
  static of({ urls, sources, texts, folder, cluster, hosts = [] }: Settings): Transport {
    rememberHosts(hosts);
    return new Transport(urls, 0, new Credentials(sources, () => undefined, texts), folder && new Folder(folder), cluster);
  }

  /** Whether all nodes are on this machine. */
  get isLocal(): boolean {
    return this.#nodes.isLocal;
  }

  /** The id of the client's cluster: see `Nodes.cluster`. */
  get cluster(): string {
    return this.#nodes.cluster;
  }

  set cluster(id: string) {
    this.#nodes.cluster = id;
  }

  settings(): Settings {
    const { folder, cluster, credentials } = this.#nodes;
    return { urls: this.#given, folder: folder?.settings, cluster, hosts: knownHosts(), ...credentials.settings() };
  }

  /** Returns a node's response, or throws the node's error. */
  async call(method: string, path: string, call: Call = {}): Promise<Answer> {
    if (!this.#hasCalled) prefetch(this.#nodes.urls);
    this.#hasCalled = true;
    const transfer = new Transfer(this.#transfers, method, path, call);
    const leave = call.admit && !transfer.needsPlace ? await call.admit(call.signal) : undefined;
    try {
      const since = performance.now();
      const pending = new CallProgress(this.#nodes, method, path, call, call.timeout ?? this.#timeout, transfer).run(leave);
      const answer = await (path === "renew" && call.attempt ? this.#transfers.yieldTo(pending, call.attempt / 2) : pending);
      this.clock.observeHeaders(answer.headers, since);
      return answer;
    } finally {
      leave?.();
    }
  }
}

/** Returns the cluster id in `$HAWSER_CLUSTER`, or an empty string if there is none. */
export function parseCluster(id = ""): string {
  if (/^([0-9a-f]{32})?$/i.test(id)) return id;
  throw invalid('$HAWSER_CLUSTER must be a cluster id of 32 hex digits; "hawser cluster status" shows the id');
}
