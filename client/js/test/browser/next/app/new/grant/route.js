import { connect, fields, options } from "../../shop.js";

export async function POST() {
  return Response.json(await connect().mintDeposit(fields, { ...(await options()), provisional: true }));
}
