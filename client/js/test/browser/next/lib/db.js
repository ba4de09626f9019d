// The queries that docs/start/nextjs.md expects the application to have. A file stands in for its table.
import { appendFileSync, readFileSync } from "node:fs";

const pseudonyms = () => readFileSync("customers.txt", "utf8").match(/\S+/g);

export const customers = async () => pseudonyms().map((pseudonym) => ({ pseudonym }));
export const hasCustomer = async (pseudonym) => pseudonyms().includes(pseudonym);

/** The password says what goes wrong. */
export async function addCustomer(pseudonym, password) {
  if (password === "rollback") throw new Error("rolled back");
  appendFileSync("customers.txt", ` ${pseudonym}`);
  if (password === "crash") throw new Error("died after the commit");
}
