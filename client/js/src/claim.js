/** @import * as api from "../index.js" */
/** @import { Send } from "./search.js" */
const { encode } = require("./encode.js");
const { CloakroomError } = require("./errors.js");
const { canonical } = require("./ids.js");
const { MAX_IDS } = require("./resolver.js");

/**
 * @template Id
 * @param {Send} send
 * @param {Id[]} asked
 * @returns {Promise<api.Claimed<Id>>}
 */
async function claimAll(send, asked) {
  /** @type {api.Claimed<Id>} */
  const result = { claimed: [], valueTaken: [], missing: [], unavailable: [] };
  const distinct = [...new Set(asked)];
  for (let start = 0; start < distinct.length; start += MAX_IDS) {
    const page = distinct.slice(start, start + MAX_IDS);
    const ids = page.flatMap((given) => canonical(given) ?? []);
    const call = { method: "POST", path: "/v1/subjects/claim", body: encode({ ids }), expect: "claimed" };
    const answer = ids.length ? (await send(call)).body : {};
    const [claimed, taken, missing] = [answer.claimed, answer.value_taken, answer.missing].map((list) => new Set(list));
    for (const given of page) {
      const id = canonical(given);
      if (!id || missing?.has(id)) result.missing.push(given);
      else result[claimed?.has(id) ? "claimed" : taken?.has(id) ? "valueTaken" : "unavailable"].push(given);
    }
  }
  return result;
}

/** @param {api.Claimed<unknown>} result */
function checkClaim({ valueTaken, missing, unavailable }) {
  if (valueTaken.length)
    throw new CloakroomError("value-taken", "the person is kept, but another sign-up has taken over a unique value");
  if (missing.length) throw new CloakroomError("not-found", "the person was never stored, has expired or was erased");
  if (unavailable.length) throw new CloakroomError("unavailable", "the claim got no answer: repeat it later");
}

module.exports = { checkClaim, claimAll };
