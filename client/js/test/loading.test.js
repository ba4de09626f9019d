// Loads the package from its archive, which is installed here, and from git, which .ci/clients/run installs next door.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

const use = 'console.log(label(new Cloakroom({ addresses: "http://localhost", token: "t" })), typeof startNode);';
const required =
  'const { Cloakroom, label } = require("cloakroom-client"), { startNode } = require("cloakroom-client/testing");';
const imported =
  'import { Cloakroom, label } from "cloakroom-client"; import { startNode } from "cloakroom-client/testing";';
const sealed = 'import { Sealer } from "cloakroom-client/sealed"; import { hide } from "cloakroom-client/text";';
const noRequireEsm = "--no-require-module"; // Jest cannot require an ES module

for (const cwd of [".", "../from-git"]) {
  const run = (program, args, input) => execFileSync(program, args, { cwd, input, encoding: "utf8" });
  const works = (type, code) =>
    assert.equal(run("node", [noRequireEsm, `--input-type=${type}`], code), "Customer function\n");

  test(`require, import and a bundle work in ${cwd}`, () => {
    works("commonjs", required + use);
    works("module", `${imported} ${sealed} new Sealer({ fields: { a: {} } }); ${use}`);
    works("module", run("esbuild", ["--bundle", "--platform=node", "--format=esm"], imported + use));
  });

  test(`a server can import the elements, and a bundler keeps them, in ${cwd}`, () => {
    for (const code of ['import "cloakroom-client/browser";', 'import "cloakroom-client/browser/sealed";']) {
      assert.equal(run("node", ["--input-type=module"], code), "");
      assert.match(run("esbuild", ["--bundle"], code), /customElements.define/);
    }
  });

  test(`TypeScript finds the types for CommonJS in ${cwd}`, () => {
    writeFileSync(`${cwd}/typed.cts`, `${imported} ${sealed} export const text: string = label([startNode, Sealer]);`);
    for (const module of ["commonjs", "node16"]) {
      run("tsc", ["--noEmit", "--strict", "--skipLibCheck", "--lib", "es2022", "--module", module, "typed.cts"]);
    }
  });
}

test("the two manifests describe one package", () => {
  const [packed, fromGit] = [".", "../from-git"].map((folder) => {
    const text = readFileSync(`${folder}/node_modules/cloakroom-client/package.json`, "utf8");
    return { ...JSON.parse(text.replaceAll("client/js/", "")), typesVersions: undefined };
  });
  assert.deepEqual(fromGit, packed);
});
