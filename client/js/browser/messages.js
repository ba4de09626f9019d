// The English sentences that a form shows to its user.

/**
 * A reason can follow a field's name, and may have advice for developers after a colon.
 * @param {string} reason
 */
export function describeFault(reason) {
  return /E\.164/.test(reason) ? "Please begin with + and the country code." : `This ${reason.split(":")[0]}.`;
}

/** @param {string} code */
export function advise(code) {
  if (/erased/.test(code)) return "This profile is erased";
  if (/expired|renewal|rate|unauthenticated/.test(code)) return "Please reload the page";
  if (/markup|denied|schema|malformed|no-nodes|held/.test(code)) return "Please contact us";
  return "Please try again later";
}
