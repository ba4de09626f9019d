/** The text of a PEM file, which may hold several X25519 keys. */
export type Pem = string | Uint8Array;

/** A private X25519 `CryptoKey` with the usage "deriveBits". It need not be extractable. */
export interface PrivateCryptoKey {
  readonly algorithm: { name: string };
  readonly usages: readonly string[];
}

export interface SealedField {
  /** Up to 8 public keys. Without any, the field can only be read. */
  readers?: readonly Pem[];
  /** Ties a value to its field. Default: the field's name. */
  label?: string;
}

export interface SealedOptions {
  /** The sealed fields by name. A node's schema has no say in this. */
  fields: Record<string, SealedField>;
  /** Private keys. Without any, the fields can only be written. */
  keys?: readonly (Pem | PrivateCryptoKey)[];
}

/** For the client's option `sealed`. It needs the package `@hpke/core`. */
export class Sealer {
  constructor(options: SealedOptions);
  /** Seals one value, for a request of your own. The usual context is the pseudonym in lower case. */
  seal(field: string, value: string, context: string): Promise<string>;
  /** Opens one value, such as one from a report. Rejects with the code "cannot-open". */
  open(field: string, value: string, context: string): Promise<string>;
}
