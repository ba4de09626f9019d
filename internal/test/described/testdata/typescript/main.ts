// Calls a node through openapi-fetch, with the types that openapi-typescript
// generates from docs/openapi.yaml.
import createClient from "openapi-fetch";
import type { paths } from "./cloakroom.js";

declare const process: { env: Record<string, string> };

function check(good: unknown, what: string): asserts good {
  if (!good) throw new Error(`wrong answer: ${what}`);
}

// A busy node may answer 503 or 504. Every call below can be repeated.
async function retrying(request: Request): Promise<Response> {
  for (let tries = 1; ; tries++) {
    const response = await fetch(request.clone());
    if (response.status < 503 || tries === 60) return response;
    await response.body?.cancel();
    await new Promise((done) => setTimeout(done, 1000 * Number(response.headers.get("Retry-After"))));
  }
}

const api = createClient<paths>({
  baseUrl: process.env.API,
  headers: { Authorization: `Bearer ${process.env.TOKEN}` },
  fetch: retrying,
});

const made = await api.POST("/v1/subjects", {
  params: { header: { "Idempotency-Key": "ts-deposit" } },
  body: { fields: { display_name: "Ada", email: "ada@example.org", address: { city: "London" } }, ttl: { email: "24h" } },
});
check(made.data, "deposit");
const path = { id: made.data.id };

const read = await api.GET("/v1/subjects/{id}", { params: { path, query: { fields: ["display_name", "email"] } } });
const tag = read.response.headers.get("ETag");
check(tag && read.data?.fields.email === "ada@example.org", "read");
const again = await api.GET("/v1/subjects/{id}", { params: { path, header: { "If-None-Match": tag } } });
check(again.response.status === 304, "conditional read");

const changed = await api.PATCH("/v1/subjects/{id}", {
  params: { path, header: { "If-Match": tag, "Idempotency-Key": "ts-patch" } },
  body: { fields: { email: null, address: { city: "Ockham", lines: ["Park"] } } },
});
check(changed.data, "patch");
const stale = await api.PUT("/v1/subjects/{id}", {
  params: { path, header: { "If-Match": tag } },
  body: { fields: { display_name: "Eve" } },
});
check(stale.error?.type === "/problems/version", "stale put");

const page = await api.POST("/v1/resolve", { body: { ids: [path.id, null], fields: ["display_name"], partial: true } });
check(page.data?.subjects[path.id].display_name === "Ada" && page.data.invalid?.[0].position === 1, "resolve");

const batch = await api.POST("/v1/subjects/batch", { body: { subjects: [{ fields: { display_name: "Alan" } }] } });
check(batch.data?.results[0].id, "batch");
const login = await api.PUT("/v1/subjects/by-source", {
  body: { issuer: "https://login.example.org", subject: "ts", fields: { display_name: "Mary" } },
});
check(login.data?.id, "upsert");
const source = { issuer: "https://login.example.org", subject: "ts-ada" };
check((await api.PUT("/v1/subjects/{id}/source", { params: { path }, body: source })).data, "tie");
check((await api.POST("/v1/subjects/by-source/lookup", { body: source })).data?.id === path.id, "lookup");
const found = await api.POST("/v1/subjects/by-source", { body: { ...source, fields: { display_name: "A." } } });
check(found.data?.id === path.id, "find or create");

const hits = await api.POST("/v1/search", {
  params: { header: { "Cloakroom-Consistency": "linearizable" } },
  body: { field: "display_name", contains: "mary", fields: ["display_name"] },
});
check(hits.data?.subjects?.[login.data.id].display_name === "Mary", "search");
const sorted = await api.POST("/v1/arrange", {
  body: { ids: [login.data.id, path.id], field: "display_name", order: "ascending" },
});
check(sorted.data?.ids[0] === path.id, "arrange");

const erased = await api.DELETE("/v1/subjects/{id}", { params: { path } });
const keys = await api.GET("/v1/keys");
check(keys.data?.keys.some((key) => key.id === erased.data?.key), "erase");

const schema = await api.GET("/v1/schema");
check(schema.data, "schema");
const put = await api.PUT("/v1/schema", { body: schema.data });
check(put.data || put.error.type === "/problems/conflict", "put schema"); // a retry finds the next epoch
check((await api.GET("/v1/sys/status")).data?.pool.total, "status");
check((await api.GET("/readyz", { params: { query: { verbose: "" } } })).data?.shards, "readyz");

const events = (await api.GET("/v1/events", { parseAs: "stream" })).data?.getReader();
check(events && new TextDecoder().decode((await events.read()).value).includes("event: hello"), "events");
await events.cancel();

// @ts-expect-error: the types know that a resolve needs fields.
check((await api.POST("/v1/resolve", { body: { ids: [path.id] } })).error, "a wrong request");

console.log("ok  openapi-typescript with openapi-fetch");
