// The types of @hpke/core expect these globals, which Node.js declares in a namespace.
type CryptoKeyPair = import("node:crypto").webcrypto.CryptoKeyPair;
type HmacKeyGenParams = import("node:crypto").webcrypto.HmacKeyGenParams;
type JsonWebKey = import("node:crypto").webcrypto.JsonWebKey;
type KeyAlgorithm = import("node:crypto").webcrypto.KeyAlgorithm;
type KeyUsage = import("node:crypto").webcrypto.KeyUsage;
