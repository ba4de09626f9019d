// A bundle in the format of an ES module has no `require`.
exports.crypto = process.getBuiltinModule("node:crypto");
exports.dns = process.getBuiltinModule("node:dns");
exports.fs = process.getBuiltinModule("node:fs");
exports.http = process.getBuiltinModule("node:http");
exports.https = process.getBuiltinModule("node:https");
exports.path = process.getBuiltinModule("node:path");
exports.timers = process.getBuiltinModule("node:timers/promises");
exports.types = process.getBuiltinModule("node:util/types");
