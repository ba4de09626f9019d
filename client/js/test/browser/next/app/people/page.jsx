import Link from "next/link";
import { Form } from "../client.jsx";
import { connect, fields, options } from "../shop.js";

async function save(data) {
  "use server";
  return data.get("pseudonym");
}

export default async function Person({ searchParams }) {
  const { id, next } = await searchParams;
  const read = await connect().mintRead([id], { ...(await options()), fields });
  const write = await connect().mintUpdate(id, fields, await options());
  return (
    <main cloak-grant={read.grant}>
      <cloak-form prefill cloak-grant={write.grant} pseudonym={id}>
        <Form action={save} reset />
      </cloak-form>
      <Link id="next" href={`/people?id=${next}&next=${id}`}>
        Next
      </Link>
    </main>
  );
}
