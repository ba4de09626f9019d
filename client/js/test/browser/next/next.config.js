import { resolve } from "node:path";

export default {
  turbopack: { root: resolve("../../../..") }, // `make clients` installs Next.js there
  experimental: { cpus: 1, agentUpgrade: false }, // that check would ask the registry for newer versions
};
