// The queries that docs/start/nextjs.md expects the application to have. A file stands in for its table.
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";

const pseudonyms = () => readFileSync("customers.txt", "utf8").match(/\S+/g);

export const customers = async () => pseudonyms().map((pseudonym) => ({ pseudonym }));
export const deleteCustomer = async (pseudonym) =>
  writeFileSync(
    "customers.txt",
    pseudonyms()
      .filter((id) => id !== pseudonym)
      .join(" "),
  );

/** The password "rollback" makes the transaction fail. */
export async function addCustomer(pseudonym, password) {
  if (password === "rollback") throw new Error("rolled back");
  if (!pseudonyms().includes(pseudonym)) appendFileSync("customers.txt", ` ${pseudonym}`);
}
