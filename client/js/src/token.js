const { fs, path } = require("./builtins.js");
const { CloakroomError } = require("./errors.js");

const REREAD_FILE_AFTER = 1000;

/** Supplies the current token. While the file or function fails, it supplies the last good one. */
class Token {
  /** @type {() => unknown} */
  #read;
  #keepFor = 0;
  #readAt = -Infinity;
  #last = "";

  /** @param {Pick<import("../index.js").Options, "token" | "tokenFile">} options */
  constructor({ token, tokenFile }) {
    if (token && tokenFile) throw new TypeError("give token or tokenFile, not both");
    this.#read = typeof token === "function" ? token : () => token;
    if (tokenFile) {
      const file = typeof tokenFile === "string" ? path.resolve(tokenFile) : tokenFile;
      this.#read = () => fs.readFileSync(file, "utf8");
      this.#keepFor = REREAD_FILE_AFTER;
    }
    if (typeof token === "function") return;
    try {
      this.#last = parse(this.#read());
    } catch (error) {
      throw new TypeError(`${tokenFile ? "tokenFile" : "token"} is not usable: ${reason(error)}`);
    }
  }

  /** @param {boolean} [refused] A node has just refused the token. */
  async get(refused) {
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

module.exports = { Token };
