import { Form } from "../client.jsx";
import { connect, fields, options } from "../shop.js";

/** The password says what the shop does. */
async function signUp(data) {
  "use server";
  const [pseudonym, password] = [data.get("pseudonym"), data.get("password")];
  if (password === "erase") await connect().erase(pseudonym);
  if (password === "good") await connect().claim(pseudonym);
  return pseudonym;
}

export default async function SignUp({ searchParams }) {
  const { grant, id } = await connect().mintDeposit(fields, { ...(await options()), provisional: true });
  return (
    <cloak-form cloak-grant={grant} pseudonym={id} cloak-renew="/new/grant">
      <Form action={signUp} reset={!(await searchParams).keep}>
        <input id="password" name="password" />
      </Form>
    </cloak-form>
  );
}
