// Serves the routes of docs/use/browser.md. The file "received" gets every byte from browsers, PostgreSQL and Cloakroom.
import { appendFileSync, readFileSync } from "node:fs";
import { createServer } from "node:https";
import { Socket } from "node:net";
import express from "express";
import session from "express-session";
import { logIn } from "./login.js";
import { pages } from "./pages.js";

const { push } = Socket.prototype;
Socket.prototype.push = function (chunk) {
  if (chunk) appendFileSync("received", chunk);
  return push.call(this, chunk);
};

const app = express().use(session({ secret: "test", resave: false, saveUninitialized: false }), pages);
app.get("/favicon.ico", (_, res) => res.sendStatus(204));
app.get("/staff-login", (req, res) => {
  logIn(req, { id: 7, staff: true });
  res.redirect("/orders");
});

const [host, port] = process.env.SHOP_ADDR.split(":");
createServer({ cert: readFileSync("fullchain.pem"), key: readFileSync("privkey.pem") }, app)
  .on("secureConnection", (socket) => socket.on("data", () => {})) // otherwise the parser bypasses push
  .listen(port, host, () => console.log("listening"));
