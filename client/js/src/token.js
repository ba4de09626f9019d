const { fs, path } = require("./builtins.js");
const { CloakroomError } = require("./errors.js");

const REREAD_FILE_AFTER = 1000;
/** A token that was given in place of its file's path does not look like this. The other clients have the same rule. */
const LIKE_PATH = /^(\.\.?|~|\/[a-z]+|[A-Za-z]:)[/\\]|\.[a-z]{1,5}$/;

/** Supplies the current token. While the file or function fails, it supplies the last good one. */
class Token {
  /** @type {() => unknown} */
  #read;
  #keepFor = 0;
  #readAt = -Infinity;
  #last = "";
  #none;

  /** @param {Pick<import("../index.js").Options, "token" | "tokenFile">} options */
  constructor({ token, tokenFile }) {
    if (token && tokenFile) throw new TypeError("give token or tokenFile, not both");
    this.varies = typeof token === "function" || !!tokenFile;
    this.#read = typeof token === "function" ? token : () => token;
    if (tokenFile) {
      const file = typeof tokenFile === "string" ? path.resolve(tokenFile) : tokenFile;
      this.#read = () => fs.readFileSync(file, "utf8");
      this.#keepFor = REREAD_FILE_AFTER;
    }
    this.#none = token === false && !tokenFile;
    if (typeof token === "function" || this.#none) return;
    try {
      this.#last = parse(this.#read());
    } catch (error) {
      if (!tokenFile) throw new TypeError(`token is not usable: ${reason(error)}`);
      const isPath = error instanceof BadToken || LIKE_PATH.test(`${tokenFile}`);
      const where = isPath ? `: ${typeof tokenFile === "string" ? path.resolve(tokenFile) : tokenFile}` : "";
      throw new TypeError(`tokenFile is not usable: ${reason(error)}${where}`);
    }
  }

  get last() {
    return this.#last;
  }

  /** The token of a file, unless it is time to read the file again. */
  get recent() {
    return performance.now() - this.#readAt < this.#keepFor ? this.#last : undefined;
  }

  /**
   * Returns the token, and does not wait for a function that hangs.
   * @param {number} timeout
   * @returns {Promise<string>}
   */
  within(timeout) {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new CloakroomError("unreachable", `no token within ${timeout} ms`)),
        timeout,
      );
      this.get()
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
  }

  /** @param {boolean} [refused] A node has just refused the token. */
  async get(refused) {
    if (this.#none) return "";
    if (!refused && performance.now() - this.#readAt < this.#keepFor) return this.#last;
    try {
      this.#last = parse(await this.#read());
      this.#readAt = performance.now();
    } catch (error) {
      if (!this.#last) throw new CloakroomError("no-token", `the token function failed: ${reason(error)}`);
    }
    return this.#last;
  }
}

class BadToken extends Error {}

/** @param {unknown} token */
function parse(token) {
  const text = typeof token === "string" ? token.trim() : ""; // also drops a byte order mark
  if (token === undefined) throw new BadToken("it is missing");
  if (!/^[!-~]+$/.test(text)) throw new BadToken("expected one line of visible ASCII");
  return text;
}

/**
 * Leaves out the message of a foreign error, which may quote the token.
 * @param {any} error
 */
function reason(error) {
  if (error instanceof BadToken) return error.message;
  return /^E[A-Z_]+$/.test(error?.code) ? error.code : "it threw an error";
}

exports.Token = Token;
