import type { User } from "./shop.js";

declare module "express-session" {
  interface SessionData {
    user: User;
    /** The id of the user who has deleted their account in this session. */
    deleted: string;
  }
}
