/** @import * as api from "../index.js" */

const BRAND = Symbol.for("cloakroom.error");

/** @implements {api.CloakroomError} */
class CloakroomError extends Error {
  name = "CloakroomError";
  status = 0;
  outcomeUnknown = false;
  retryAfter = 0;
  /** @type {string | undefined} */
  instance;
  /** @type {api.Fault[]} */
  faults = [];
  tooShort = false;
  /** @type {string | undefined} */
  field;
  /** @type {string | undefined} */
  eraseAt;

  /**
   * Also accepts the errors of another copy of this module, which a shared client throws after hot reloading.
   * @param {any} value
   * @returns {value is CloakroomError}
   */
  static [Symbol.hasInstance](value) {
    // biome-ignore lint/complexity/noThisInStatic: a subclass keeps the usual rule
    return this === CloakroomError ? !!value?.[BRAND] : Function.prototype[Symbol.hasInstance].call(this, value);
  }

  get [BRAND]() {
    return true;
  }

  /**
   * @param {api.ErrorCode} code
   * @param {string} message
   * @param {Partial<api.CloakroomError>} [details]
   */
  constructor(code, message, details) {
    super(message);
    this.code = code;
    Object.assign(this, details);
  }
}

/**
 * @param {number} status
 * @param {string} [address]
 */
function badAnswer(status, address) {
  const outcomeUnknown = status < 300 || status >= 500;
  const message = `the answer (${status}) is not Cloakroom's${address ? `: it came from ${address}` : ""}`;
  return new CloakroomError("bad-answer", message, { status, outcomeUnknown });
}

/**
 * Quotes only Cloakroom's own problems, because a proxy's page may repeat the request.
 * @param {Pick<import("node:http").IncomingMessage, "statusCode" | "headers">} response
 * @param {any} body
 * @param {string} address
 */
function problem(response, body, address) {
  const status = response.statusCode ?? 0;
  const code = /** @type {api.ErrorCode | undefined} */ (/\/problems\/([a-z-]+)$/.exec(body?.type)?.[1]);
  if (!code) return badAnswer(status, address);
  /** @type {api.Fault[]} */
  const faults = body.faults ?? [];
  const reasons = faults.slice(0, 3).map(({ field, reason }) => (field ? `${field} ${reason}` : reason));
  if (code === "no-route") reasons.push(`the client's address is ${address}`);
  const error = new CloakroomError(code, [body.title, body.detail, reasons.join("; ")].filter(Boolean).join(": "), {
    status,
    outcomeUnknown: status >= 500 && status !== 503,
    retryAfter: retryAfter(response),
    instance: body.instance,
    faults,
    // An empty text gets no fault.
    tooShort: faults.some(({ reason }) => reason === "too short") || /contains is empty/.test(body.detail),
    field: faults[0]?.field ?? /the field (\S+) is unique/.exec(body.detail)?.[1],
    eraseAt: body.erase_at,
  });
  // The pseudonym is not enumerable, so that logs leave it out.
  if (body.id) Object.defineProperty(error, "pseudonym", { value: body.id });
  return error;
}

/** @param {Pick<import("node:http").IncomingMessage, "statusCode" | "headers">} response */
function retryAfter({ headers }) {
  return Number(headers["retry-after"]) * 1000 || 0;
}

/**
 * Tells a failure of the node or the network from a refusal of the request.
 * @param {CloakroomError} error
 */
function isOutage({ code, status }) {
  return code === "unreachable" || status > 501 || (status >= 200 && status < 300);
}

/**
 * Tells a node's own answer in an outage from a proxy's page, and from no answer.
 * @param {CloakroomError} [error]
 */
function isNodeRefusal(error) {
  return !!error && error.status > 501 && error.code !== "bad-answer";
}

/** Returns the default `onError`, which warns of each code once a minute. */
function warner() {
  const quietUntil = new Map();
  return (/** @type {CloakroomError} */ error) => {
    if (performance.now() < quietUntil.get(error.code)) return;
    quietUntil.set(error.code, performance.now() + 60_000);
    // Under Jest, an Error of this realm is none for emitWarning, which then throws.
    process.emitWarning(error.message, { type: error.name, code: error.code });
  };
}

/** What a trace says of a request that the client has ended. */
const GIVEN_UP = "no answer in time";

exports.badAnswer = badAnswer;
exports.CloakroomError = CloakroomError;
exports.GIVEN_UP = GIVEN_UP;
exports.isNodeRefusal = isNodeRefusal;
exports.isOutage = isOutage;
exports.problem = problem;
exports.retryAfter = retryAfter;
exports.warner = warner;
