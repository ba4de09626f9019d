import { Cloakroom } from "cloakroom-client";

const id = process.argv[2];
const cloakroom = new Cloakroom({ addresses: process.env.ADDR, token: process.env.TOKEN });
const { subjects } = await cloakroom.resolve([id], ["display_name"]);
console.log(subjects.get(id).display_name);
