import type { SealedOptions } from "../sealed.js";

export { configure, refresh } from "./types.js";

export interface BrowserSealedOptions extends SealedOptions {
  /** Returns a person's context, or undefined for the default, which is the pseudonym. */
  context?: (pseudonym: string) => string | undefined;
}

/** Makes the elements seal and open these fields. A later call replaces all options, for example to add a key. */
export function configureSealed(options: BrowserSealedOptions): void;
