// The URL's hash holds the whole state of a view: `#/c/CLUSTER/SECTION/NAME?sort=…`.

import { resource } from "./api.js";

/** @import { Access, Cluster, Session } from "./types" */

/** Asks the page to draw itself again. */
export function redraw() {
  dispatchEvent(new Event("redraw"));
}

/** Returns the path and the query of the current hash. */
export function currentRoute() {
  const [, path = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  const decode = (/** @type {string} */ part) => {
    try {
      return decodeURIComponent(part);
    } catch {
      return part;
    }
  };
  return { parts: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query) };
}

/**
 * Returns the link to a view of a cluster.
 * @param {string} cluster
 * @param {...(string | number)} parts
 */
export function clusterLink(cluster, ...parts) {
  return `#/${["c", cluster, ...parts].map(encodeURIComponent).join("/")}`;
}

/** Everything that a view of one cluster needs. */
export class Context {
  /**
   * @param {Session} session
   * @param {Cluster} cluster
   * @param {string[]} parts The path below the cluster.
   * @param {URLSearchParams} query
   */
  constructor(session, cluster, parts, query) {
    this.session = session;
    this.cluster = cluster;
    this.parts = parts;
    this.query = query;
    /** @type {Access} */
    this.access = cluster.access ?? {
      role: "viewer",
      cluster_role: null,
      can_read_records: false,
      can_read_traces: false,
      can_produce: false,
    };
    /** Whether the user's grants cover the whole cluster. */
    this.seesAll = this.access.cluster_role !== null;
    /** Whether to offer actions on topics, groups, subjects and connectors. The daemon checks each one. */
    this.canChange = this.access.role !== "viewer" && !cluster.is_read_only;
    /** Whether to offer actions that need the whole cluster. */
    this.canChangeCluster = this.canChange && this.seesAll && this.access.cluster_role !== "viewer";
  }

  /**
   * Returns a URL in the console's API.
   * @param {string} path
   * @param {Record<string, string | number | undefined>} [query]
   */
  url(path, query = {}) {
    const pairs = Object.entries(query).flatMap(([name, value]) =>
      value === undefined ? [] : [[name, String(value)]],
    );
    const search = pairs.length ? `?${new URLSearchParams(pairs)}` : "";
    return `api/clusters/${encodeURIComponent(this.cluster.name)}/${path}${search}`;
  }

  /**
   * Returns data from the console's API.
   * @param {string} path
   * @param {Record<string, string | number | undefined>} [query]
   * @param {number} [everyMs]
   */
  get(path, query, everyMs) {
    return resource(this.url(path, query), everyMs);
  }

  /**
   * Returns a URL in the REST API.
   * @param {string} path
   */
  restUrl(path) {
    return `v3/clusters/${encodeURIComponent(this.cluster.name)}/${path}`;
  }

  /**
   * Returns data from the REST API, which queries the cluster for each request.
   * @param {string} path
   */
  rest(path) {
    return resource(this.restUrl(path), 10_000);
  }

  /** @param {...(string | number)} parts */
  link(...parts) {
    return clusterLink(this.cluster.name, ...parts);
  }

  /**
   * Changes the query without adding to the browser's history. An empty value removes its parameter.
   * @param {Record<string, string>} changes
   */
  setQuery(changes) {
    const { query } = currentRoute();
    for (const [name, value] of Object.entries(changes)) {
      if (value) query.set(name, value);
      else query.delete(name);
    }
    history.replaceState(history.state, "", this.link(...this.parts) + (query.size ? `?${query}` : ""));
    redraw();
  }

  /**
   * Adds the options that select this cluster to a command of the page. They go before any `--`.
   * @param {string} command
   */
  command(command) {
    const registry = command.startsWith("logbus sql") ? this.cluster.registry_options : "";
    const options = (this.cluster.command_options ?? "") + (registry ?? "");
    const end = command.indexOf(" -- ");
    return end >= 0 ? command.slice(0, end) + options + command.slice(end) : command + options;
  }
}
