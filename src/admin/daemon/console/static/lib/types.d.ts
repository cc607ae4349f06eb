// The responses of the console's API (src/admin/daemon/console/api) and of the REST API. Only the type checker reads this file.

export type Level = "ok" | "not_known" | "warn" | "fail";
export type Child = Node | string | number | false | null | undefined | Child[];

export interface Session {
  is_signed_in: boolean;
  user: string | null;
  role: "viewer" | "operator" | "admin" | null;
  can_read_records: boolean;
  has_queries: boolean;
  can_sign_out: boolean;
  methods: ("password" | "token" | "oidc")[];
  version: string;
}

export interface Points {
  start: number;
  step_ms: number;
  values: (number | null)[];
}

export interface History {
  now: number;
  series: Record<string, Points | undefined>;
  missing: string | null;
  warning?: string | null;
}

/** A change that ends a problem. The other fields are its arguments. */
export type Fix = { type: string; topic?: string; partition?: number; offset?: number } & Record<string, unknown>;

/** A part of a next step: advice, a command, or a fix with the command that previews it. */
export type Piece = { text: string } | { command: string } | { command: string; fix: Fix; label: string };

export interface Problem {
  id: string | null;
  level: Level;
  cause: string;
  effects: string[];
  next_pieces: Piece[];
  fix: Fix | null;
  since: number | null;
  since_or_earlier: boolean;
  /** False if it is only the last known state. */
  is_current: boolean;
  group: string | null;
  count: number;
  /** Null if the line sums up several findings. */
  subject: "cluster" | ProblemSubject | null;
  /** Its fields depend on the kind of problem. These are the ones that the console interprets. */
  evidence: { topic?: string; topics?: string[]; groups?: string[]; impact?: Record<string, number> } | null;
  is_outage: boolean;
}

/** Exactly one field is set. */
export interface ProblemSubject {
  broker?: number;
  group?: string;
  topic?: string;
  partition?: [topic: string, partition: number];
  client?: string;
  transaction?: string;
  connector?: string;
  connect_cluster?: string;
}

export interface Status {
  level: Level;
  problems: Problem[];
  missing: string[];
  polled_at: number | null;
  is_stale: boolean;
  cluster_id: string;
  brokers: number;
  brokers_down: number;
  topics: number;
  groups: number;
  has_errors: boolean;
  /** Present if the request names a problem. */
  is_cleared?: boolean;
  groups_not_known: number;
  groups_ignored: number;
  groups_inactive: number;
  is_partial: boolean;
  connectors_failed: number;
  totals: {
    partitions: number;
    offline_partitions: number;
    under_min_isr_partitions: number;
    under_replicated_partitions: number;
    moving_partitions: number;
    groups_behind: number;
    records_in_per_second: number | null;
    bytes_in_per_second: number | null;
    records_out_per_second: number | null;
  };
}

/** What the user may do with at least one resource of a cluster. */
export interface Access {
  role: "viewer" | "operator" | "admin";
  /** The role on the whole cluster, or null if the grants hide a part of it. */
  cluster_role: Access["role"] | null;
  can_read_records: boolean;
  can_read_traces: boolean;
  can_produce: boolean;
}

export interface Cluster {
  name: string;
  error?: string;
  command_options?: string;
  registry_options?: string;
  is_read_only?: boolean;
  has_read_only_profile?: boolean;
  color?: string | null;
  /** Whether fields of records are hidden. */
  has_mask?: boolean;
  access?: Access;
  has_connect?: boolean;
  /** The options that select each Connect cluster in a command. The only one has an empty name. */
  connect_options?: Record<string, string>;
  has_registry?: boolean;
  status?: Status;
  history?: History["series"] | null;
}

export interface Broker {
  broker_id: number;
  level: Level;
  endpoint: string;
  rack: string | null;
  state: "serves" | "no answer" | "fenced";
  since: string | null;
  is_controller: boolean;
  leaders: number;
  replicas: number;
  replicas_out_of_sync: number;
  log_bytes: number | null;
  disk_used: number | null;
}

export interface LogDir {
  path: string;
  error: string | null;
  total_bytes: number | null;
  usable_bytes: number | null;
  replicas: number;
  log_bytes: number;
}

/** What a result lacks, and how to read it. */
export interface Remarks {
  notes: string[];
  shortfalls: { broker?: number; fact: string }[];
}

export interface BrokerLoad {
  broker_id: number;
  is_estimated: boolean;
  bytes_in_per_second: number | null;
  bytes_out_per_second: number | null;
  replication_out_per_second: number | null;
  requests_per_second: number | null;
  connections: number | null;
  fetch_p99_ms: number | null;
  latency_ms: number | null;
}

export interface BrokerLoads extends Remarks {
  brokers: BrokerLoad[];
}

export interface Traffic {
  bytes_in_per_second: number;
  bytes_out_per_second: number;
  requests_per_second: number;
  errors_per_second: number;
  throttle_ms: number;
  connections: number;
}

export interface Client {
  client_id: string | null;
  principal: string | null;
  address: string | null;
  software: string | null;
  software_version: string | null;
  group: string | null;
  producer_id: number | null;
  topics: { name: string }[];
  has_other_topics: boolean;
  traffic: Traffic | null;
  estimated_records_per_second: number | null;
  last_record_ms: number | null;
}

export interface Clients extends Remarks {
  is_measured: boolean;
  clients: Client[];
}

export interface Quorum {
  leader_epoch: number | null;
  replicas: {
    id: number;
    level: Level;
    role: string;
    address: string | null;
    log_end_offset: number;
    lag: number;
    last_fetch_ms: number | null;
  }[];
  is_known: boolean;
  missing: string[];
}

/** The size of a tiered topic or partition. The total counts records that are in both tiers once. */
export interface TierSize {
  local_bytes: number | null;
  remote_bytes: number | null;
  total_bytes: number | null;
  is_estimate: boolean;
}

export interface Topic {
  name: string;
  is_internal: boolean;
  level: Level;
  state: string;
  partitions: number;
  replication_factor: number;
  min_isr: number | null;
  bytes: number | null;
  tiers: TierSize | null;
  records: number | null;
  records_in: number | null;
  bytes_in: number | null;
}

export interface Partition {
  topic: string;
  partition: number;
  level: Level;
  state: string;
  leader: number | null;
  replicas: number[];
  out_of_sync: number[];
  adding: number[];
  start: number | null;
  end: number | null;
  bytes: number | null;
  tiers: TierSize | null;
}

export interface TopicDetails {
  topic: Topic;
  id: string;
  partitions: Partition[];
  consumers: (Group & { topic_lag: number | null })[];
}

export interface Producer {
  id: string;
  epoch: number;
  partitions: number[];
  last_timestamp: number | null;
  open_transactions: [partition: number, offset: number][];
}

export interface TopicAcls {
  /** Null if the cluster has no authorizer. */
  acls: Acl[] | null;
  is_open_without_acls: boolean | null;
}

export interface Explanation {
  observations: { kind: string; text: string }[];
  stuck_partitions: { text: string; topic: string; partition: number; offset: number }[];
  stuck_note: string | null;
  rebalances: string[][];
  missing: string[];
  next_pieces: Piece[] | null;
  command: string;
}

export interface Group {
  id: string;
  level: Level;
  verdict: string;
  state: string;
  members: number;
  topics: string[];
  lag: number | null;
  is_partial: boolean;
  lag_ms: number | null;
  records_in: number | null;
  records_out: number | null;
  drains_in_ms: number | null;
  lags: number[];
}

export interface SupervisedGroup extends Group {
  role: "service" | "job" | null;
  role_source: "declared" | "learned" | null;
  limit_ms: number;
  is_ignored: boolean;
  has_deadline: boolean;
  declared_in: "config" | "cluster" | "built-in" | null;
}

export interface Deliveries {
  in_flight: number;
  acquired: number;
  redelivered: number;
}

export interface GroupDetails {
  deliveries: Deliveries | null;
  group: SupervisedGroup;
  declaration_warning: string | null;
  coordinator: number | null;
  protocol: string;
  commit_interval_ms: number | null;
  offsets: {
    topic: string;
    partition: number;
    committed: number | null;
    end: number | null;
    lag: number | null;
    lag_ms: number | null;
    client_id: string | null;
    deliveries: Deliveries | null;
    missing: string | null;
  }[];
}

export interface Members {
  assignor: string;
  members: {
    id: string;
    instance_id: string | null;
    client_id: string;
    host: string;
    assignment: [string, number][];
  }[];
}

export interface Alert {
  id: string;
  state: "pending" | "firing" | "unknown" | "resolving";
  level: "fail" | "warn";
  cause: string;
  effects: string[];
  next: string;
  started_at: number;
  is_muted: boolean;
  receivers: string[];
}

export interface AlertDelivery {
  receiver: string;
  event: "firing" | "resolved" | "test";
  cause: string | null;
  state: "queued" | "delivered" | "failed";
  created_at: number;
  attempts: number;
  error: string | null;
}

export interface AlertMute {
  id: number;
  findings: string | null;
  starts_at: number;
  ends_at: number;
  reason: string;
  user: string | null;
}

export interface AlertReceiver {
  name: string;
  type: "webhook" | "slack" | "teams" | "alertmanager";
  severity: "fail" | "warn";
  names: string[];
  ignore: string[];
  queued: number;
  requested_at: number | null;
  error: string | null;
}

export interface AlertReport {
  now: number;
  delay_ms: number;
  alerts: Alert[];
  left_out: number;
  deliveries: AlertDelivery[];
  mutes: AlertMute[];
  receivers: AlertReceiver[];
  state_error: string | null;
}

export interface ClusterEvent {
  at: number;
  text: string;
  bad: boolean;
}

export interface Check {
  check: string;
  level: "ok" | "unknown" | "warn" | "fail";
  value: number | null;
  unit: "count" | "ms" | "percent" | "per-minute";
  detail: string;
}

export interface Overview {
  brokers: Broker[];
  groups: Group[];
  topics: Topic[];
  events: ClusterEvent[];
  health: { at: number; checks: Check[]; error: string | null } | null;
}

/** A list that is polled on demand. An empty one proves nothing unless `is_known` is true. */
export interface Polled<T> {
  rows: T[];
  is_known: boolean;
  missing: string[];
}

export interface PlanProgress {
  title: string;
  started_by: string;
  runner: string | null;
  is_stopped: boolean;
  finished: number;
  moving: number;
  not_started: number;
  done_bytes: number;
  total_bytes: number;
  throttle: number | null;
  current_throttle: number | null;
  bytes_per_second: number | null;
  time_left_ms: number | null;
}

export interface Reassignments extends Polled<Reassignment> {
  plans: PlanProgress[];
  missing_plan: string | null;
  last_end: { at: number; text: string; is_complete: boolean } | null;
  resume: Piece[];
}

export interface Reassignment {
  topic: string;
  partition: number;
  replicas: number[];
  adding: number[];
  removing: number[];
  /** The new replicas on brokers that are down. */
  waits_for: number[];
  done_bytes: number;
  total_bytes: number;
  bytes_per_second: number | null;
  left_ms: number | null;
}

export interface Transaction {
  level: Level;
  id: string | null;
  state: string;
  coordinator: number | null;
  producer_id: number;
  partitions: [string, number][];
  open_ms: number | null;
  left_ms: number | null;
}

export interface Task {
  state: string;
  worker: string | null;
  /** The exception classes of a failure. */
  cause: string | null;
}

export interface Connector {
  connector: Task & {
    name: string;
    /** Absent unless there are several. */
    connect_cluster?: string;
    type: string;
    class: string;
    tasks: (Task & { id: number })[];
    config: ConnectorConfig;
  };
  group: string | null;
  problem: { level: Level; text: string } | null;
}

export interface Connectors extends Polled<Connector> {
  /** Empty unless there are several. */
  connect_clusters: { name: string; is_known: boolean }[];
}

export type ConnectorConfig = Record<string, string | null>;

export interface PluginKey {
  name: string;
  required: boolean;
  default_value: string | null;
  importance: string | null;
  documentation: string | null;
}

export interface InvalidKey {
  key: string;
  errors: string[];
}

export interface Content {
  type: "STRING" | "BINARY";
  data: string;
  size: number;
  is_truncated: boolean;
  /** The schema and the format of the data, which was decoded to JSON unless there is an error. */
  schema?: { id?: number; guid?: string; type?: SchemaType; message?: string; format?: string };
  error?: string;
  /** The number in a binary header. */
  number?: string;
}

export interface KafkaRecord {
  partition: number;
  offset: number;
  timestamp: number;
  key: Content | null;
  value: Content | null;
  headers: { name: string; value: Content | null }[];
  /** The topic that a dead letter came from. */
  origin?: string;
}

export interface RecordPage {
  records: KafkaRecord[];
  cursor: string | null;
  has_more: boolean;
  missing: string[];
  warnings: string[];
  scanned: number;
  remaining: number;
}

export type SchemaType = "AVRO" | "PROTOBUF" | "JSON";

export interface SubjectRow {
  subject: string;
  version: number;
  id: number;
  type: SchemaType;
}

export interface Subject {
  version: number;
  id: number;
  type: SchemaType;
  text: string;
  references: { name: string; subject: string; version: number }[];
  versions: number[];
  compatibility: string;
  against: number | null;
  deleted_versions: number[];
  comparison: Comparison | { error: string } | null;
}

export interface Comparison {
  diff: string;
  backward: string[];
  forward: string[];
}

export interface SchemaCheck {
  existing_version: number | null;
  latest_version: number | null;
  compatibility: string | null;
  /** The reasons why the subject rejects the schema. */
  reasons: string[];
  comparison: Subject["comparison"];
}

export interface Config {
  name: string;
  value: string | null;
  is_default: boolean;
  is_read_only: boolean;
  is_sensitive: boolean;
  source: string;
}

export interface Acl {
  principal: string;
  host: string;
  resource_type: string;
  resource_name: string;
  pattern_type: string;
  operation: string;
  permission: string;
}

export interface User {
  user_name: string;
  credentials: { mechanism: string; iterations: number }[];
}

export interface Quota {
  entity: { entity_type: "USER" | "CLIENT_ID" | "IP"; entity_name: string | null }[];
  quotas: { name: string; value: number }[];
}

export type Action = { type: string } & Record<string, unknown>;

export interface PlannedLoad {
  leaders: number;
  bytes: number | null;
  disk_percent: number | null;
  bytes_in_per_second: number | null;
  bytes_out_per_second: number | null;
}

export interface Preview {
  brokers?: { broker_id: number; before: PlannedLoad; after: PlannedLoad }[];
  title: string;
  lines: string[];
  warnings: string[];
  table: { columns: { name: string; is_numeric: boolean }[]; rows: string[][]; omitted_rows: number } | null;
  command: string;
  confirm_with: string | null;
  is_destructive: boolean;
  is_blocked: boolean;
  token: string | null;
}

export interface Outcome {
  lines: string[];
  has_errors?: boolean;
  undo: Action | null;
  before_undo?: Action;
}

export interface QueryColumn {
  name: string;
  type: "INTEGER" | "REAL" | "TEXT" | "BOOLEAN" | "TIMESTAMP" | "JSON" | "ANY";
}

export interface QueryResult {
  columns: QueryColumn[];
  /** The JSON text of each value. */
  rows: string[][];
  is_truncated: boolean;
  summary: { scanned_records: number; scanned_bytes: number; missing: string[]; warnings: string[]; took_ms: number };
}
