// The test vector of RFC 9180 (Barnes, Bhargavan, Lipp and Wood) for base mode, KEM 0x20, KDF 1 and AEAD 2.
// The two sums over 1,000 operations are those of the Go Authors, in src/crypto/hpke/testdata/rfc9180.json.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { Aes256Gcm, CipherSuite, DhkemX25519HkdfSha256, HkdfSha256 } from "@hpke/core";

const hex = (bytes) => Buffer.from(bytes).toString("hex");
const bytes = (text) => new Uint8Array(Buffer.from(text, "hex"));
const suite = new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Aes256Gcm() });
const info = Buffer.from("Ode on a Grecian Urn");

async function setUp() {
  const ekm = bytes("2cd7c601cefb3d42a62b04b7a9041494c06c7843818e0ce28a8f704ae7ab20f9");
  const pair = await suite.kem.deriveKeyPair(bytes("dac33b0e9db1b59dbbea58d59a14e7b5896e9bdf98fad6891e99d1686492b9ee"));
  const publicKey = hex(await suite.kem.serializePublicKey(pair.publicKey));
  assert.equal(publicKey, "430f4b9859665145a6b1ba274024487bd66f03a2dd577d7753c68d7d7d00c00c");
  const sender = await suite.createSenderContext({ recipientPublicKey: pair.publicKey, info, ekm });
  assert.equal(hex(sender.enc), "6c93e09869df3402d7bf231bf540fadd35cd56be14f97178f0954db94b7fc256");
  return { sender, recipient: await suite.createRecipientContext({ recipientKey: pair, enc: sender.enc, info }) };
}

/** Returns a function that draws inputs from SHAKE128, each after a byte with its length. */
function inputs() {
  const stream = new Uint8Array(createHash("shake128", { outputLength: 1 << 19 }).digest());
  let at = 0;
  return () => {
    const start = at + 1;
    at = start + stream[at];
    return stream.slice(start, at);
  };
}

test("the library gives the encryptions of RFC 9180", async () => {
  const { sender, recipient } = await setUp();
  const [draw, sum] = [inputs(), createHash("shake128")];
  for (let i = 0; i < 1000; i++) {
    const [aad, plaintext] = [draw(), draw()];
    const ciphertext = await sender.seal(plaintext, aad);
    sum.update(new Uint8Array(ciphertext));
    assert.equal(hex(await recipient.open(ciphertext, aad)), hex(plaintext));
  }
  assert.equal(sum.digest("hex"), "1702e73e1e71705faa8241022af1deea");
});

test("the library gives the exports of RFC 9180", async () => {
  const { sender } = await setUp();
  const [draw, sum] = [inputs(), createHash("shake128")];
  for (let length = 0; length < 1000; length++) sum.update(new Uint8Array(await sender.export(draw(), length)));
  assert.equal(sum.digest("hex"), "5cb678bf1c52afbd9afb58b8f7c1ced3");
});

test("the library gives the message that the test in Python opens", async () => {
  const { sender } = await setUp();
  assert.equal(
    hex(await sender.seal(Buffer.from("Beauty is truth, truth beauty"), Buffer.from("Count-0"))),
    "e5d84cd531cfb583096e7cfa9641bd3079cf3a91cda813c52deb5f512be9931980a41de125a925cdad859d5b7a",
  );
});
