/// <reference lib="esnext.disposable" />

/** Starts a cluster on free ports. It is removed by `stop`, or when this process ends in any way. Rejects with klog's message. */
export function startKlog(options?: KlogOptions): Promise<Klog>;

export interface KlogOptions {
  /** Defaults to 1. */
  nodes?: number;
  /** Broker configs. */
  configs?: Record<string, string | number | boolean>;
  /** `NAME[:PARTITIONS[:REPLICAS]]`, or partition counts by name. */
  topics?: string[] | Record<string, number>;
  registry?: boolean;
  tls?: boolean;
  sasl?: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512' | 'OAUTHBEARER';
  /** The path of a cluster.yaml. */
  file?: string;
  /** The port of the first node. The others count up. Defaults to free ports. */
  port?: number;
  /** The id of the first node. The others count up. Defaults to 1. */
  firstNodeId?: number;
  /** Other flags of `klog cluster run`. */
  args?: string[];
}

export interface Klog extends AsyncDisposable {
  /** The value for bootstrap.servers: addresses separated by commas. */
  readonly brokers: string;
  /** The config for clients based on librdkafka, including TLS and SASL. */
  readonly clientProperties: Record<string, string>;
  /** The variables that `klog cluster run` exports, for an application that the test starts. */
  readonly env: Record<string, string>;
  readonly directory: string;
  readonly securityProtocol: string;
  readonly caFile: string | null;
  readonly saslMechanism: string | null;
  readonly username: string | null;
  readonly password: string | null;
  readonly registryUrl: string | null;
  readonly tokenUrl: string | null;

  /** Removes the cluster. Rejects if a node or service crashed on its own. */
  stop(): Promise<void>;
  /** Runs a klog subcommand against this cluster and returns its stdout. Rejects with klog's message. */
  run(args: string[], options?: { input?: string | Uint8Array }): Promise<string>;

  /** Runs `klog cluster fault add` and returns the id. */
  addFault(fault: FaultOptions): Promise<number>;
  /** Returns the faults with their hit counts. */
  faults(): Promise<Fault[]>;
  removeFault(id: number): Promise<void>;
  clearFaults(): Promise<void>;
  /** Returns the requests that the cluster handled while `body` ran. `all` includes heartbeats and empty fetches. */
  trace(filter: RequestFilter & { all?: boolean }, body: () => unknown): Promise<TracedRequest[]>;

  /**
   * Waits until the group has committed all existing records, or is stable with `members` members.
   * With `ready`, it waits instead until each member has a position, so that the group cannot miss a later record.
   */
  waitForGroup(group: string, options?: { topic?: string; members?: number; ready?: boolean; timeoutMs?: number }): Promise<void>;
  /** Waits until the topic has at least `records` committed records. */
  waitForTopic(topic: string, records: number, options?: { timeoutMs?: number }): Promise<void>;

  /** Saves the cluster's state, replacing any snapshot of that name. */
  saveSnapshot(name: string): Promise<void>;
  restoreSnapshot(name: string): Promise<void>;
  /**
   * Empties the cluster, then creates its initial topics and seed records again. The addresses stay the same.
   * With `keepTopics`, it deletes only the records, so that clients can stay open. `timeoutMs` limits the wait for consumers.
   */
  reset(options?: { keepTopics?: boolean; timeoutMs?: number }): Promise<void>;
  /** Compacts the topic now. */
  compact(topic: string): Promise<void>;
  /** Applies the topic's retention now. */
  expire(topic: string): Promise<void>;
}

export interface RequestFilter {
  api?: string;
  topic?: string;
  partition?: number;
  group?: string;
  txnId?: string;
  clientId?: string;
  node?: number;
}

/** Set one of `error`, `delay`, `throttle`, `disconnect` and `dropResponse`. Durations have a unit, as in `'2s'`. */
export interface FaultOptions extends RequestFilter {
  error?: string;
  delay?: string;
  throttle?: string;
  disconnect?: boolean;
  dropResponse?: boolean;
  times?: number;
  every?: number;
  /** How many matching requests pass first. */
  skip?: number;
  /** Stores the records of a Produce request before it returns `error`. */
  afterWrite?: boolean;
}

/** An entry of `klog cluster fault list --json`. */
export interface Fault {
  id: number;
  hits: number;
  active: boolean;
  [key: string]: unknown;
}

/** A line of `klog cluster trace --json`. */
export interface TracedRequest {
  time: string;
  node: number;
  client_id: string;
  api: string;
  version: number;
  topics: string[];
  groups: string[];
  txn_ids: string[];
  result: string;
  faults: number[];
  latency_ms: number;
}
