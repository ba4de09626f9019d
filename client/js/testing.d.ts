import type { Cloakroom } from "./index.js";
import type { Sealer } from "./sealed.js";

export interface NodeOptions {
  /** The path of the program. Default: the variable CLOAKROOM_PROGRAM, or `cloakroom` on PATH. */
  program?: string;
  /** The path of a schema file. Default: the fields of `cloakroom dev`. */
  schema?: string;
  /** Gives the token the grant and budgets of the `app.token` of `cloakroom up`. Default: false. */
  safe?: boolean;
  /** Budgets for the token, such as "100/1m". Default: none. */
  budget?: string | readonly string[];
  /** The option `sealed` of the node's client. */
  sealed?: Sealer;
  /** The option `dates` of the node's client. */
  dates?: readonly string[];
}

export interface TestNode {
  address: string;
  /** May do everything, unless the node is `safe`. */
  token: string;
  /** A client with the default options. */
  client: Cloakroom;
  /** Empties the node. It keeps its address and token, and has the schema of its start again. */
  reset(): Promise<void>;
  /** Ends the node, and with it all its data. */
  stop(): Promise<void>;
}

/** Starts a real, empty node on a free port. It ends with this process at the latest, and does not keep it alive. */
export function startNode(options?: NodeOptions): Promise<TestNode>;
