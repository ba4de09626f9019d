/** @import { IncomingMessage } from "node:http" */
/** @import { Abort } from "./attempts.js" */
const { crypto, http, https } = require("./builtins.js");
const { badAnswer, CloakroomError, GIVEN_UP, problem, retryAfter } = require("./errors.js");
const { UndiciPool } = require("./undici.js");

/**
 * @typedef {object} Call
 * @property {string} method
 * @property {string} path
 * @property {Record<string, string | undefined>} [headers]
 * @property {string} [body]
 * @property {string} [actor]
 * @property {string} [token] The caller's token, if it has been read already.
 * @property {string[]} [about] The people whose recent writes a read must see. Without it, it must see everybody's.
 * @property {string} [expect] A member that every good answer has.
 * @property {number} [reads] How many people it reads. A write has none.
 * @property {boolean} [once] It is not safe to repeat.
 * @property {boolean} [hasLabels] Its caller can show labels, so the breaker may cut it short.
 * @property {() => boolean} [dialsOn] It is a trial or a probe, which must not keep the process alive. A TCP connection
 *   that is not yet made does so, and is given up once this function returns false.
 * @property {number} [silence] It is a background stream, which ends after so long without data.
 * @property {{ monotonic: number, wall: number }} [drawn] When the client drew the key at random. The person whom the
 *   call creates cannot have existed earlier.
 *
 * @typedef {Pick<IncomingMessage, "statusCode" | "headers"> & { chunks: Buffer[], resume?: never }} Whole
 * A response that has been read.
 * @typedef {{ status: number, index: string | undefined, retryAfter: number, body: any, token?: string, withheld?: string[] }} Answer
 */

const MAX_ANSWER_BYTES = 80 << 20; // above 1,000 people of 64 KiB
const REQUEST_ID = "cloakroom-request-id";
const NO_TLS = ["EPROTO", "ERR_SSL_WRONG_VERSION_NUMBER"];
const WRONG_ANSWER = "the answer belongs to another request";

/** Speaks HTTP to one address. It does not use `fetch`, which takes no private CA. */
class Node {
  #url;
  /** @type {string} */
  #hostname;
  #prefix;
  #token;
  #http;
  #agent;
  /** @type {import("node:https").AgentOptions} */
  #socket = {};
  #pool;

  /**
   * @param {URL} url
   * @param {import("./token.js").Token} token
   * @param {Pick<import("../index.js").Options, "ca" | "undici">} options
   * @param {string} [ip] Where to connect. The Host header and TLS still use the name in the URL.
   */
  constructor(url, token, { ca, undici }, ip = "") {
    const family = ip.includes(":") ? 6 : 4;
    /** @type {import("node:net").LookupFunction} */
    const lookup = (_, { all }, done) => process.nextTick(done, null, all ? [{ address: ip, family }] : ip, family);
    this.ip = ip;
    /** Random, so that each client prefers another node. IPv4 comes first. */
    this.rank = family + Math.random();
    this.#url = url;
    this.#hostname = url.hostname.replace(/^\[|]$/g, "");
    this.#prefix = url.pathname.replace(/\/$/, "");
    /** For messages. */
    this.address = url.host + this.#prefix;
    this.#token = token;
    if (ca) this.#socket.ca = Buffer.from(ca).toString();
    if (ip) this.#socket.lookup = lookup;
    // A final dot is for DNS, and RFC 6066 forbids it in TLS.
    if (this.#hostname.endsWith(".")) this.#socket.servername = this.#hostname.slice(0, -1);
    // Bun has its own module of that name, which cannot dispatch.
    if (undici?.Client?.prototype.dispatch)
      this.#pool = new UndiciPool(undici, url.origin, this.#socket, MAX_ANSWER_BYTES);
    this.#http = url.protocol === "https:" ? https : http;
    this.#agent = new this.#http.Agent({ keepAlive: true, maxFreeSockets: 64, timeout: 30_000 });
  }

  /**
   * @param {Call} call
   * @param {Abort} abort
   * @param {number} connectTimeout
   */
  async ask(call, abort, connectTimeout) {
    const { response, token } = await this.open(call, abort, connectTimeout);
    return read(response, this.address, call.expect, token);
  }

  /**
   * Repeats a request once if the token has changed. That is safe for every call: a 401 means that nothing was done.
   * @param {Call} call
   * @param {Abort} abort
   * @param {number} [connectTimeout]
   */
  async open(call, abort, connectTimeout) {
    const token = call.token ?? (this.#token.varies ? await this.#token.get() : this.#token.last);
    const response = await this.#request(call, token, abort, connectTimeout);
    const next = response.statusCode === 401 ? await this.#token.get(true) : token;
    if (next === token) return { response, token };
    response.resume?.();
    return { response: await this.#request(call, next, abort, connectTimeout), token: next };
  }

  /** @type {(reason: string, sent: boolean) => CloakroomError} */
  #unreachable = (reason, sent) => {
    const hint = NO_TLS.includes(reason) ? " (does this port speak TLS?)" : "";
    const message = `no answer from ${this.#url.host}: ${reason}${this.#http === https ? hint : ""}`;
    return new CloakroomError("unreachable", message, { outcomeUnknown: sent });
  };

  /**
   * A `once` call gets a new connection. If that cannot be made, nothing was sent, and another node may be asked.
   * @param {Call} call
   * @param {string} token
   * @param {Abort} abort
   * @param {number} [connectTimeout] Without it, or with 0, there is no limit.
   * @returns {Promise<IncomingMessage | Whole>}
   */
  async #request(call, token, abort, connectTimeout) {
    const { method, path, headers = {}, body, actor, once, silence, drawn, dialsOn } = call;
    const id = crypto.randomUUID();
    /** @type {Record<string, string>} */
    const all = { [REQUEST_ID]: id };
    if (token) all.Authorization = `Bearer ${token}`;
    if (actor) all["Cloakroom-Actor"] = actor;
    if (drawn) all["Cloakroom-Drawn"] = `at=${drawn.wall}, age=${Math.ceil(performance.now() - drawn.monotonic)}`;
    if (body) all["Content-Type"] = "application/json";
    for (const name in headers) if (headers[name]) all[name] = headers[name];
    if (abort.fired) throw new CloakroomError("closed", "the call has ended");
    // Other calls would gain little, and undici shows a request's body, with its values, to the diagnostics channels.
    // A request through undici always keeps the process alive.
    if (this.#pool && path === "/v1/resolve" && !dialsOn) {
      const request = { method, path: this.#prefix + path, headers: all, body };
      const response = await this.#pool.request(request, abort, connectTimeout, this.#unreachable);
      if ((response.headers[REQUEST_ID] ?? id) === id) return response;
      this.#pool.dropIdle();
      throw this.#unreachable(WRONG_ANSWER, true);
    }
    return new Promise((resolve, reject) => {
      // node:http copies these options several times, so they have no member that is not needed.
      /** @type {import("node:https").RequestOptions} */
      const options = {
        hostname: this.#hostname,
        port: this.#url.port,
        path: this.#prefix + path,
        method,
        headers: all,
        agent: once || silence ? false : this.#agent,
      };
      if (silence) options.timeout = silence;
      const request = this.#http.request(Object.assign(options, this.#socket));
      const drop = () => {
        request.destroy(new Error(GIVEN_UP));
        // They are probably broken too, and each would cost another call its time.
        for (const idle of Object.values(this.#agent.freeSockets).flat()) idle?.destroy();
      };
      abort.listeners.add(drop);
      const timer = connectTimeout && !request.reusedSocket ? setTimeout(drop, connectTimeout) : undefined;
      let sent = false;
      const connected = () => {
        sent = true;
        clearTimeout(timer);
      };
      request.on("socket", (socket) => {
        if (silence) socket.unref().on("timeout", drop);
        if (dialsOn) {
          if (socket.connecting) socket.once("connect", socket.unref);
          else socket.unref();
          limitDial(socket, dialsOn, drop);
        }
        if (request.reusedSocket) connected();
        else socket.once(this.#http === https ? "secureConnect" : "connect", connected);
      });
      request.on("close", () => {
        abort.listeners.delete(drop);
        clearTimeout(timer);
      });
      /** @param {string} reason */
      const fail = (reason) => {
        reject(this.#unreachable(reason, sent));
        drop();
      };
      request.on("error", (/** @type {NodeJS.ErrnoException} */ { code = "ETIMEDOUT" }) => fail(code));
      request.on("response", (response) => {
        // A proxy's error page repeats no id.
        if ((response.headers[REQUEST_ID] ?? id) === id) resolve(response);
        else fail(WRONG_ANSWER);
      });
      // Send the body as a Buffer. With a string body, node:http would write the headers as UTF-8 too, and so encode
      // the Cloakroom-Actor header, which parseActor has already encoded, a second time.
      request.end(body && Buffer.from(body));
    });
  }

  close() {
    this.#agent.destroy();
    this.#pool?.close();
  }
}

/**
 * @param {IncomingMessage | Whole} response
 * @param {string} address
 * @param {string} [expect]
 * @param {string} [token] The one that the request carried.
 * @returns {Promise<Answer>}
 */
async function read(response, address, expect = "id", token) {
  const status = response.statusCode ?? 0;
  let body;
  try {
    const chunks = "chunks" in response ? response.chunks : await readChunks(response);
    body = JSON.parse((chunks.length === 1 ? chunks[0] : Buffer.concat(chunks)).toString());
  } catch {} // a SyntaxError quotes the text
  if (status >= 300) throw problem(response, body, address);
  if (!body?.[expect]) throw badAnswer(status, address);
  return {
    status,
    index: response.headers["cloakroom-index"]?.toString(),
    withheld: response.headers["cloakroom-withheld"]?.toString().match(/[^\s,]+/g) ?? undefined,
    retryAfter: retryAfter(response),
    body,
    token,
  };
}

/** @param {IncomingMessage} response */
async function readChunks(response) {
  /** @type {Buffer[]} */
  const chunks = [];
  let bytes = 0;
  await new Promise((resolve, reject) => {
    if (response.destroyed) reject(new Error()); // it would emit nothing more
    response
      .on("end", resolve)
      .on("error", reject)
      .on("data", (chunk) => {
        bytes += chunk.length;
        if (bytes > MAX_ANSWER_BYTES) response.destroy(new Error());
        else chunks.push(chunk);
      });
  });
  return chunks;
}

const DIAL_CHECK_EVERY = 250;

/**
 * Calls `drop` if the socket is still connecting when `dialsOn` returns false.
 * @param {import("node:net").Socket} socket
 * @param {() => boolean} dialsOn
 * @param {() => void} drop
 */
function limitDial(socket, dialsOn, drop) {
  const check = () => {
    if (!socket.connecting) return;
    if (dialsOn()) limitDial(socket, dialsOn, drop);
    else drop();
  };
  // After a blocked event loop, timers run before the news that the connection was made.
  setTimeout(() => setImmediate(check), DIAL_CHECK_EVERY).unref();
}

exports.Node = Node;
exports.read = read;
