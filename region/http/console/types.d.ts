// The answers of the node (docs/openapi.json), and the types that the console's scripts share. Only the type
// checker reads this file. The fields that some nodes do not send are optional.

type Bytes = string | { base64: string };
type Level = "ok" | "note" | "warning" | "failure";
type Child = Node | string | null | false | undefined | Child[];
type Props = Record<string, string | number | boolean | null | undefined | ((event: any) => void)>;

type Pattern = { prefix?: Bytes; key?: Bytes };
type Me = { user: string | null; has_users: boolean; status: boolean; read: Pattern[]; write: Pattern[] };

type Histogram = { bounds_ms: number[]; counts: number[] };
type RegionView = {
  connected: boolean;
  cut: boolean;
  via?: string[];
  lag_entries: number;
  behind_ms: number;
  unacknowledged_ms?: number;
  round_trip_ms?: number;
  limit?: string;
  convergence?: Histogram;
};
type Suspicion = { peer: string; reason: string; phi: number; for_ms: number };
type Repair = {
  partitions: number;
  bytes_done: number;
  bytes_left: number;
  bytes_per_second: number;
  obstacle: string;
  restarts: number;
};
type NodeReport = {
  start: number;
  clock_ms: number;
  only_here_ms?: number;
  standing: string;
  ready: boolean;
  health?: string;
  health_reason?: string;
  disk_hung?: boolean;
  leaving: boolean;
  region_step: string;
  epochs_held: number;
  partitions: number;
  unserved: number;
  unsettled: number;
  peers_silent: number;
  moving: number[];
  leaving_partitions: number[];
  conflicts_open: number;
  conflicts_lost?: number;
  outbox_entries: number;
  outbox_bytes: number;
  repair?: Repair;
  memtable_bytes: number;
  log_bytes: number;
  map_bytes: number;
  disk_bytes: number;
  disk_free_bytes: number;
  disk_low: boolean;
  disk_full: boolean;
  clock_ahead_ms: number;
  regions: Record<string, RegionView>;
  traffic?: { requests: number; errors: number; latency: Histogram };
  awaits_restart?: boolean;
  weak?: { writes: number; writes_ms: number; hints: number };
  suspicions?: Suspicion[];
  nodes_out?: Record<string, string>;
  nodes_held?: Record<string, number>;
};
type ClusterNode = {
  node: string;
  region: string;
  zone: string;
  http: string;
  version: string;
  state: "reported" | "awaited" | "too_old" | "unheard";
  why: string;
  age_ms: number | null;
  report: NodeReport | null;
};
type Finding = { severity: Level; text: string; details: string[]; advice: string };
type Site = { name: string; role: string; state: string; nodes: number; nodes_up: number; coordinates: number };
type Stretched = {
  has_quorum: boolean;
  survives_site_loss: boolean;
  resilience: string;
  sites: Site[];
  links: { a: string; b: string; state: string }[];
};
type Database = {
  number: number;
  cache_bytes_max: number;
  deletes_win: boolean;
  bytes: number | null;
  evicted: number;
  hits: number;
  misses: number;
  fenced_keys: number;
  fences_dropped: number;
};
type BackupFolder = {
  location: string;
  by_cluster: boolean;
  writer: string | null;
  restorable_age_ms: number | null;
  torn: boolean;
};
type Cluster = {
  cluster: string;
  node: string;
  partitions: number;
  complete: boolean;
  backup_age_ms: number | null;
  backups?: BackupFolder[];
  findings: Finding[];
  databases?: Database[];
  regions: { name: string; n: number; r: number; w: number }[];
  nodes: ClusterNode[];
  stretched?: Stretched;
};

type KeyPage = { keys: { key: Bytes; type: string }[]; cursor: string | null; searched: number };
type HotKeys = {
  region: string;
  window_seconds: number;
  missing: { node: string }[];
  keys: {
    key: Bytes;
    database: number;
    coordinator: string | null;
    reads_per_second: number;
    writes_per_second: number;
  }[];
};
type Written = { dot: string; node: string | null; region: string };
type Sibling = Written & { value: Bytes; value_bytes?: number; wall_ms: number; expires_ms?: number; field?: Bytes };
type Total = Written & { sum: string; baseline: string };
type Replica = { node: string; region: string; committed: boolean; coordinates: boolean };
type KeyVersion = {
  type: string;
  value?: Bytes;
  value_bytes?: number;
  hyperloglog_count?: number;
  error?: string;
  expires_ms?: number;
  siblings: Sibling[];
  totals: Total[];
  elements: { element: Bytes; element_bytes?: number }[];
  element_count: number;
  fields: {
    field: Bytes;
    field_bytes?: number;
    value?: Bytes;
    value_bytes?: number;
    expires_ms?: number;
    siblings: Sibling[];
  }[];
  field_count: number;
  more_items?: boolean;
  journal: Sibling[];
  fences?: string[];
  fenced_values?: Sibling[];
  replicas: Replica[];
};
type Inspection = {
  database: number;
  partition: number;
  equal: boolean;
  all_items: boolean;
  versions: KeyVersion[];
  missing: { node: string; why: string }[];
};
type Conflict = {
  id: string;
  database: number;
  key: Bytes;
  field: Bytes | null;
  state: "open" | "lost";
  type: string;
  context?: string;
  seen?: string;
  value: Bytes;
  value_bytes: number;
  region: string;
  time_ms: number | null;
  shown: Bytes;
  shown_bytes: number;
  shown_type?: string;
  shown_region: string | null;
  shown_time_ms: number | null;
};
type ConflictPage = { conflicts: Conflict[]; cursor: string | null; complete: boolean };

type AuditEvent = {
  time_ms: number;
  kind: string;
  user: string | null;
  address: string | null;
  node: string;
  text: string | null;
  key: string | null;
};
type EventPage = {
  events: AuditEvent[];
  has_earlier: boolean;
  dropped: { kind: string; until_ms: number }[];
  unheard: string[];
};
type SlowRequest = {
  node: string;
  time_ms: number;
  duration_us: number;
  command: string;
  key: string | null;
  key_hidden: boolean;
  database: number;
  client: string;
  user: string;
  coordinator: string | null;
  waits_us: Record<string, number>;
};
type SlowLog = { entries: SlowRequest[]; nodes: { threshold_us: number }[]; missing: { node: string }[] };

type Link = {
  a: string;
  b: string;
  level: Level;
  state: string;
  via: string[];
  lag: number | null;
  roundTrip: number;
  limits: string[];
  waiting: number;
};
type Sample = {
  at: number;
  requests: number | null;
  errors: number | null;
  p99: number | null;
  convergence: number | null;
};
type ConsoleScreen = {
  title: string;
  allowed(me: Me): boolean;
  // Follows the parameters of the address. `anew` says that what the screen has loaded may be out of date.
  enter?(params: URLSearchParams, anew: boolean): void;
  view(params: URLSearchParams): Child;
};
