import { unstable_cache } from "next/cache";
import { namesOf } from "../../lib/cloakroom.js";

/** A mistake that the guide's `namesOf` must stop. */
export default async function Cached({ searchParams }) {
  return unstable_cache(async (id) => (await namesOf([id])).get(id))((await searchParams).id);
}
