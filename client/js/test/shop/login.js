// The login that docs/use/browser.md expects the shop to have.
import { createHash } from "node:crypto";

const allow = (may) => (req, res, next) => (may(req.session.user) ? next() : res.sendStatus(403));

export const requireLogin = allow((user) => user);
export const requireStaff = allow((user) => user?.staff);
export const logIn = (req, user) => Object.assign(req.session, { user });
export const hashPassword = async (password) => createHash("sha256").update(password).digest("hex");
