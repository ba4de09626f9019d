// The types of @hpke/core expect these globals, which Node.js declares in a namespace.
type CryptoKey = import("node:crypto").webcrypto.CryptoKey;
type CryptoKeyPair = import("node:crypto").webcrypto.CryptoKeyPair;
type HmacKeyGenParams = import("node:crypto").webcrypto.HmacKeyGenParams;
type JsonWebKey = import("node:crypto").webcrypto.JsonWebKey;
type KeyAlgorithm = import("node:crypto").webcrypto.KeyAlgorithm;
type KeyUsage = import("node:crypto").webcrypto.KeyUsage;
type SubtleCrypto = import("node:crypto").webcrypto.SubtleCrypto;
type Crypto = import("node:crypto").webcrypto.Crypto;
