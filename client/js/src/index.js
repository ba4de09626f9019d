const { Cloakroom } = require("./client.js");
const { CloakroomError } = require("./errors.js");
const { fromMarker, label, toMarker } = require("./ids.js");

// Node.js finds the names for `import` in this line, so it must stay a plain list.
module.exports = { Cloakroom, CloakroomError, fromMarker, label, toMarker };
