import { connect } from "../../lib/cloakroom.js";

/** The mistake that the guide warns of. It shows that the test can find a name in the build. */
export default function Prerendered() {
  return connect().name(process.env.PRERENDERED);
}
