export { Cloakroom } from "./client.js";
export { CloakroomError } from "./errors.js";
export { label } from "./ids.js";
