import { Cloakroom } from "cloakroom-client";
import { headers } from "next/headers";

export const fields = ["display_name", "email"];
export const connect = () => new Cloakroom({ addresses: process.env.API_URL, token: process.env.API_TOKEN });
export const options = async () => ({ origin: `http://${(await headers()).get("host")}` });
