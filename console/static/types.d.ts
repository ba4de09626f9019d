// The members of the server's answers that the page reads. internal/sysapi defines them.

export type Content = import("lit-html").TemplateResult | string | number | false | null | undefined | Content[];

export interface Finding {
  note?: boolean;
  code: string;
  text: string;
  action: string;
}

export interface Grant {
  name: string;
  actions: string[];
  fields?: string[];
  all_fields?: boolean;
  form?: string;
  domains?: string[];
  all_domains?: boolean;
  purposes?: string[];
  issuers?: string[];
  all_issuers?: boolean;
  expires?: string;
  budgets?: string[];
  require_actor?: boolean;
  actor_budgets?: string[];
  erase_budgets?: string[];
  change_budgets?: string[];
  erase_delay?: string;
  token_hash?: string;
  workload?: string;
  wrap?: string;
}

export interface Principal extends Grant {
  state: "live" | "suspended" | "expired" | "revoked";
  used?: { budget: string; people: number; kind?: string }[];
  warnings?: string[];
}

export interface PrincipalRequest {
  principal: Grant;
  hash: string;
  by: string;
  at: string;
  warnings?: string[];
}

export interface Approval {
  hash: string;
  description: string;
  by: string;
  at: string;
  expires: string;
  approved_by?: string;
}

/** One of the console's tokens. `as` is its number. */
export interface Holder {
  as: number;
  file: string;
  grant: Grant;
}

export interface Group {
  shard?: number;
  leader?: string;
  majority: boolean;
  tolerates: number;
  members: { node: string; state: string; alive: boolean; complete?: boolean }[] | null;
  read_replicas?: { node: string }[];
}

export interface NodeStatus {
  name: string;
  alive: boolean;
  version?: string;
  disk_free?: number;
  disk_low?: boolean;
  memory_free?: number;
  memory_room?: number;
  memory_used?: number;
  memory_low?: boolean;
  people?: number;
  reads?: number;
  writes?: number;
}

export interface Status {
  node: string;
  level: number;
  recovery: string;
  nodes: NodeStatus[];
  directory: Group;
  shards: Group[];
  ledger: number;
  arena: { mapped: number; unlocked: number };
  expiring?: { counted?: string; fields?: { field: string; values: number; first: string }[] };
  unwiped?: string[];
  backup?: { time: string };
  keys?: {
    epoch: number;
    phase: string;
    rotated: string;
    stuck?: boolean;
    shares?: { threshold: number; count: number };
  };
  checkup?: { nodes: { name: string; answers: boolean }[] };
}

export interface Node {
  name: string;
  state: "pending" | "member" | "draining" | "removed";
  address?: string;
  zone?: string;
  fingerprint?: string;
  version?: string;
  alive: boolean;
  waits?: boolean;
  replicas: number;
  leads: number;
  recent_reads?: number;
  drain?: {
    done: boolean;
    left: number;
    nowhere?: boolean;
    leaders_only?: boolean;
    detail?: string;
    audit?: { state: string };
  };
}

export interface Asked {
  addr: string;
  node: string;
  stage: string;
  ready: boolean;
  sealed: boolean;
  single_person?: boolean;
  unseal?: { given: number; needed: number };
}

export interface Snapshot {
  report: { well: boolean; node?: string; problems: Finding[]; warnings: Finding[] };
  status?: Status;
  nodes?: Node[];
  asked: Asked[];
  callers: { file: string; grant?: Grant; refused?: string }[];
  development?: boolean;
  addr: string;
  api_addr: string;
  flags: string;
}

/** Requests a second, in the whole cluster. */
export interface Sample {
  at: number;
  reads: number;
  writes: number;
}

export interface Field {
  name: string;
  type: string;
  purposes?: string[];
  max_retention?: string;
  retention_from?: string;
  retired?: boolean;
  search?: string;
  compare?: string;
  region?: string;
  unique?: boolean;
  protection?: string;
}

export interface Found {
  hits: { id: string; domain: string; state?: string }[];
  hidden: boolean;
  complete: boolean;
}

export interface Flags {
  restrictions: Record<string, string>;
  objections: Record<string, string>;
  hold: boolean;
  erase_at?: string;
}

/** What the answer to a cancellation says about a person's login and unique values. */
export interface Cancellation {
  value_taken?: boolean;
  sources_taken?: boolean;
}

export interface ErasureStatus {
  state: "none" | "scheduled" | "cancelled" | "erased";
  erase_at?: string;
  held?: boolean;
}

/** The person who is open in the view "Privacy". */
export interface Person {
  id: string;
  erased: boolean;
  flags?: Flags;
  eraseAt?: string;
  held?: boolean;
  /** Why the last question about the state has failed. */
  error?: unknown;
  readers: Loaded<Readers>;
  receipt?: string;
  cancelled?: Cancellation;
  /** The `state.period` in which the state was loaded. A change unsets it. */
  loadedIn?: number;
  /** The newest question about the state, until it is answered. */
  asking?: Promise<unknown>;
  /** When to ask again, and after which pause. */
  retry?: { at: number; pause: number };
  /** Until when a change that got no answer can still take effect. */
  unconfirmedUntil?: number;
}

export interface Coverage {
  complete: boolean;
  gaps: { node?: string; detail: string }[];
}

export interface AuditedCall {
  principal: string;
  actor?: string;
  action: string;
  fields: string[] | null;
  purpose: string;
}

export interface Readers extends Coverage {
  reads: (AuditedCall & { first: string; form: string; hours: number[] })[];
  history: (AuditedCall & { time: string; outcome: string; cleared?: string[] })[];
  history_gaps: Coverage["gaps"];
}

export interface Seen extends Coverage {
  people: {
    id: string;
    first: string;
    last: string;
    fields: string[] | null;
    addresses?: string[];
    more_addresses?: boolean;
  }[];
  progress?: { done: number; total: number };
  next?: string;
}

export interface Verified {
  receipt: { id: string; erased: string; statement: string; fields?: string[]; unknown?: boolean };
  compromised: boolean;
  earlier: boolean;
}

/** The last answer to a call, and the error of a later attempt. */
export interface Loaded<T> {
  value?: T;
  error?: unknown;
  busy?: boolean;
}

export type Inputs = Record<string, string>;

/** A change that the user confirms in a dialog. */
export interface Action {
  title: string;
  /** The text of the button. */
  verb: string;
  holder: Holder;
  /** Explanations and inputs. */
  body: Content;
  danger?: boolean;
  /** The command calls the API port. */
  api?: boolean;
  /** The arguments of the command that does the same. */
  command(inputs: Inputs): string[];
  /** Makes the change, and returns a sentence about it. */
  run(inputs: Inputs): Promise<string>;
}

export interface View {
  title: string;
  render(): Content;
  /** Loads what the view shows, beyond the snapshot. */
  refresh?(): Promise<unknown>;
}
