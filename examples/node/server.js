/** @import { ErrorRequestHandler, Request, RequestHandler, Response } from "express" */
import { randomUUID } from "node:crypto";
import express from "express";
import session from "express-session";
import { db } from "./db.js";
import * as pages from "./pages.js";
import * as shop from "./shop.js";

/** @type {Record<string, string>} */
const NOT_DONE = { "/sign-up": "Nothing was saved.", "/edit": "Nothing was saved.", "/delete": "Nothing was deleted." };

/** @type {(req: Request) => shop.Form} */
const formOf = (req) => {
  const inputs = Object.entries(req.body ?? {});
  return Object.fromEntries(inputs.map(([name, text]) => [name, name === "password" ? `${text}` : `${text}`.trim()]));
};

/** @type {(user: shop.User | undefined, search: string) => Promise<string>} */
const home = async (user, search) => {
  const me = user && (await shop.profile(user));
  return me ? pages.account(user, me, await shop.customers(user, search), search) : pages.welcome({});
};

/**
 * Shows the form again with the message. It needs no node, because the list falls back to labels.
 * @type {(user: shop.User, status: number, failed: pages.Failure) => Promise<string | undefined>}
 */
const failedAccount = async (user, status, failed) => {
  const me = status === 503 ? {} : await shop.profile(user).catch(() => ({}));
  return me && pages.account(user, me, await shop.customers(user, ""), failed.typed?.q ?? "", failed);
};

/** @type {(res: Response, status: number, message: string) => unknown} */
const sendAlert = (res, status, message) => res.status(status).send(pages.page(pages.alert({ message })));

/**
 * Shows the form again with the message, or only the message if the visitor has no account.
 * @type {(res: Response, status: number, message: string, typed?: shop.Form) => Promise<unknown>}
 */
const refuse = async (res, status, message, typed = formOf(res.req)) => {
  const failed = { action: res.req.path, message, typed };
  if (["/sign-up", "/log-in"].includes(failed.action)) return res.status(status).send(pages.welcome(failed));
  const user = res.req.session?.user;
  const html = user && (await failedAccount(user, status, failed).catch(console.error));
  return html ? res.status(status).send(html) : sendAlert(res, status, message);
};

/** @type {(req: Request, res: Response, user?: shop.User) => unknown} */
const startSession = (req, res, user) => {
  if (!user) return refuse(res, 401, "Wrong address or password.");
  req.session.regenerate(() => {
    req.session.user = user;
    res.redirect(303, "/");
  });
};

/**
 * Refuses the form of an old tab, whose page showed another customer.
 * @type {RequestHandler}
 */
const sameUser = (req, res, next) => {
  const { user } = req.session;
  if (!user || formOf(req).user === String(user.id)) next();
  else sendAlert(res, 409, "Nothing was changed, because somebody else is logged in now.");
};

const app = express().use((req, res, next) => {
  res.set("Cache-Control", "no-store");
  const fromElsewhere = ["cross-site", "same-site"].includes(req.get("Sec-Fetch-Site") ?? "");
  if (req.method === "POST" && fromElsewhere) res.sendStatus(403);
  else next();
});
app.use(express.urlencoded());
app.use(session({ secret: randomUUID(), resave: false, saveUninitialized: false, cookie: { sameSite: "lax" } }));

app.get("/style.css", (_req, res) => res.sendFile("style.css", { root: "." }));

app.get("/", async (req, res) => {
  res.send(await home(req.session.user, ""));
});

// With GET, the name would be in the URL, and so in access logs and the browser's history.
app.post("/search", async (req, res) => {
  res.send(await home(req.session.user, formOf(req).q ?? ""));
});

app.post("/sign-up", async (req, res) => {
  const { password, key = "" } = formOf(req);
  if (!password || key.length < 16) return refuse(res, 400, "Please fill in the form.");
  startSession(req, res, await shop.signUp(shop.fieldsOf(formOf(req)), password, key));
});

app.post("/log-in", async (req, res) => {
  const { email = "", password = "" } = formOf(req);
  startSession(req, res, await shop.logIn(email, password));
});

app.post("/log-out", (req, res) => req.session.destroy(() => res.redirect(303, "/")));

app.post("/edit", sameUser, async (req, res) => {
  if (!req.session.user) return refuse(res, 401, "Please log in.");
  const me = await shop.profile(req.session.user);
  if (!me) return refuse(res, 409, "This account cannot be changed.");
  await shop.edit(req.session.user, me, formOf(req));
  res.redirect(303, "/");
});

app.post("/delete", sameUser, async (req, res) => {
  const { user, deleted } = req.session;
  if (user) {
    await shop.deleteAccount(user);
    delete req.session.user;
    req.session.deleted = String(user.id); // the second click of a double click is confirmed too
  } else if (!deleted || deleted !== formOf(req).user) {
    return refuse(res, 401, "Please log in.");
  }
  res.send(pages.deleted());
});

app.use((_req, res) => sendAlert(res, 404, "There is no such page."));

/** @type {(action: string, error: { outcomeUnknown?: boolean, pseudonym?: string }) => string} */
const outageMessage = (action, error) => {
  if (!NOT_DONE[action]) return "Please try again in a minute.";
  // The error of a sign-up has a pseudonym if the row is committed already.
  const notDone = error.outcomeUnknown === false && !error.pseudonym;
  return `${notDone ? NOT_DONE[action] : "We cannot tell whether that has worked."} Please try again in a minute.`;
};

/** @type {ErrorRequestHandler} */
const explain = (error, req, res, _next) => {
  if (error.tooShort) return refuse(res, 400, "Please type more letters.");
  if (error.code === "schema" && error.field) return refuse(res, 400, `Please check “${pages.label(error.field)}”.`);
  // Express sets `expose` if it cannot read the form.
  if (["schema", "malformed"].includes(error.code) || error.expose) return refuse(res, 400, "Please check the form.");
  if (error.code === "version") {
    return refuse(res, 409, "Nothing was saved, because your account has changed. These are its current values.", {});
  }
  if (error.code === "value-taken") return refuse(res, 409, "This address has an account.");
  if (["erased", "blocked", "held"].includes(error.code)) return refuse(res, 409, "This account cannot be changed.");
  console.error(error);
  refuse(res, 503, outageMessage(req.path, error));
};
app.use(explain);

const claim = () => shop.claimRecent().catch(console.error);
await claim();
setInterval(claim, 86_400_000);

process.once("SIGTERM", () => db.close().finally(() => process.exit()));
app.listen(Number(process.env.PORT), "127.0.0.1", (error) => {
  if (error) throw error;
  console.log(`The shop is at http://127.0.0.1:${process.env.PORT}`);
});
