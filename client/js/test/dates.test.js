import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { startNode } from "cloakroom-client/testing";
import { hide } from "cloakroom-client/text";

const rules = "purposes: [display], max_retention: 1y";
const schema = `fields: [{ name: born, type: date, search: exact, ${rules} }, { name: note, type: text, ${rules} }]`;

test("a date keeps its day in every time zone", async (t) => {
  writeFileSync("dates.yaml", schema);
  const { client, stop } = await startNode({ schema: "dates.yaml", dates: ["born"] });
  t.after(stop);
  const born = new Date("2017-10-15"); // that day began at 01:00 in São Paulo
  let id;
  for (const zone of ["UTC", "America/Sao_Paulo", "Asia/Kolkata", "Pacific/Kiritimati", "Pacific/Pago_Pago"]) {
    process.env.TZ = zone;
    for (const given of [born, new Date(2017, 9, 15), "2017-10-15"]) {
      ({ id } = await client.deposit({ born: given, note: born }));
      assert.deepEqual((await client.get(id)).fields, { born, note: "2017-10-15T00:00:00.000Z" }, zone);
      const hits = await client.search("born", { equals: given, fields: ["born"] });
      assert.deepEqual(hits.subjects.get(id), { born });
    }
    for (const other of [new Date(2017, 9, 15, 23, 30), new Date("secret")])
      await assert.rejects(client.update(id, { born: other }), /^TypeError: "born" takes a Date only at midnight$/);
  }
  for (const given of [new Date(1899, 11, 31), new Date("1899-12-31")]) {
    await client.update(id, { born: given });
    assert.deepEqual((await client.resolve([id], ["born"])).subjects.get(id), { born: new Date("1899-12-31") });
  }
  assert.equal(typeof (await client.resolve([id], ["born"], { form: "masked" })).subjects.get(id).born, "string");
  assert.doesNotMatch((await hide(client, "born 1899-12-31", [id], ["born"])).text, /1899/);
});
