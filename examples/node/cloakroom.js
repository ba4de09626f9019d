import { Cloakroom } from "cloakroom-client";

const { CLOAKROOM_ADDR: addresses, CLOAKROOM_TOKEN: token } = process.env;
export const cloakroom = Cloakroom.shared("shop", { addresses, token, purpose: "display" });
