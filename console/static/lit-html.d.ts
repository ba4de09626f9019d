// lit-html.js is the file of that name in the npm package, unchanged. `make clients` compares them.
export * from "lit-html";
