import { headers } from "next/headers";

export { connect } from "../lib/cloakroom.js";

export const fields = ["display_name", "email"];
export const options = async () => ({ origin: `http://${(await headers()).get("host")}` });
