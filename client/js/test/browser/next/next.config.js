import { resolve } from "node:path";

// `make clients` installs Next.js four folders above this one.
export default { turbopack: { root: resolve("../../../..") }, experimental: { cpus: 1 } };
