// A bundle in the format of an ES module has no `require`. Node.js before 20.16 has no `getBuiltinModule`.
exports.crypto = process.getBuiltinModule?.("node:crypto") ?? require("node:crypto");
exports.dns = process.getBuiltinModule?.("node:dns") ?? require("node:dns");
exports.fs = process.getBuiltinModule?.("node:fs") ?? require("node:fs");
exports.http = process.getBuiltinModule?.("node:http") ?? require("node:http");
exports.https = process.getBuiltinModule?.("node:https") ?? require("node:https");
exports.path = process.getBuiltinModule?.("node:path") ?? require("node:path");
exports.timers = process.getBuiltinModule?.("node:timers/promises") ?? require("node:timers/promises");
exports.types = process.getBuiltinModule?.("node:util/types") ?? require("node:util/types");
