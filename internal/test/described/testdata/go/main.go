// This program calls a node through the client that oapi-codegen generates from
// docs/openapi.yaml.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

func main() {
	ctx := context.Background()
	api := must(NewClientWithResponses(os.Getenv("API"), WithHTTPClient(retrying{})))
	onePerson(ctx, api)

	batch := must(api.DepositBatchWithResponse(ctx, nil, Batch{Subjects: []BatchItem{{Fields: Values{"display_name": "Alan"}}}}))
	check(batch.JSON200 != nil && must(batch.JSON200.Results[0].AsDeposited()).Id != "", "batch")
	login := must(api.UpsertSubjectWithResponse(ctx, nil, Upsert{Issuer: "https://login.example.org", Subject: "go", Fields: Values{"display_name": "Mary"}}))
	check(login.JSON201 != nil || login.JSON200 != nil, "upsert")

	schema := must(api.GetSchemaWithResponse(ctx, nil)).JSON200
	check(schema != nil, "schema")
	put := must(api.PutSchemaWithResponse(ctx, nil, *schema))
	check(put.JSON200 != nil || put.StatusCode() == 409, "put schema") // a retry finds the next epoch
	check(must(api.GetKeysWithResponse(ctx)).JSON200 != nil, "keys")
	check(must(api.GetStatusWithResponse(ctx, nil)).JSON200 != nil, "status")
	ready := must(api.ReadyzWithResponse(ctx, &ReadyzParams{Verbose: new("")})).JSON200
	check(ready != nil && ready.Shards != nil, "readyz")
	fmt.Println("ok  oapi-codegen")
}

func onePerson(ctx context.Context, api *ClientWithResponses) {
	var ttl TTL
	check(ttl.FromDuration("24h") == nil, "ttl")
	fields := Values{"display_name": "Ada", "email": "ada@example.org", "address": map[string]string{"city": "London"}}
	made := must(api.DepositWithResponse(ctx, &DepositParams{IdempotencyKey: new("go-deposit")}, Deposit{Fields: fields, Ttl: &ttl}))
	check(made.JSON201 != nil, "deposit")
	id, tag := made.JSON201.Id, made.HTTPResponse.Header.Get("ETag")

	read := must(api.GetSubjectWithResponse(ctx, id, &GetSubjectParams{Fields: &Fields{"display_name", "email"}})).JSON200
	check(read != nil && read.Fields["email"] == "ada@example.org", "read")
	check(must(api.GetSubjectWithResponse(ctx, id, &GetSubjectParams{IfNoneMatch: &tag})).StatusCode() == 304, "conditional read")

	changed := must(api.PatchSubjectWithResponse(ctx, id, &PatchSubjectParams{IfMatch: &tag, IdempotencyKey: new("go-patch")},
		Patch{Fields: Changes{"email": nil, "phone": "+493012345"}}))
	check(changed.JSON200 != nil, "patch")
	stale := must(api.PutSubjectWithResponse(ctx, id, &PutSubjectParams{IfMatch: &tag}, Deposit{Fields: fields})).ApplicationproblemJSON412
	check(stale != nil && stale.Type == "/problems/version", "stale put")

	upper := strings.ToUpper(id)
	page := must(api.ResolveWithResponse(ctx, nil, Resolve{Ids: []string{upper, "guest"}, Fields: []Name{"display_name"}, Partial: new(true)})).JSON200
	check(page != nil && page.Subjects[upper]["display_name"] == "Ada" && len(*page.Invalid) == 1, "resolve")

	hits := must(api.SearchWithResponse(ctx, nil, Search{Field: "phone", Equals: new("+493012345")})).JSON200
	check(hits != nil && len(hits.Ids) == 1 && hits.Ids[0] == id, "search")
	sorted := must(api.ArrangeWithResponse(ctx, nil, Arrange{Ids: hits.Ids, Field: "display_name", Contains: new("ad")})).JSON200
	check(sorted != nil && len(sorted.Ids) == 1, "arrange")

	erased := must(api.EraseSubjectWithResponse(ctx, id, nil)).JSON200
	check(erased != nil && erased.Receipt.Id == id, "erase")
	files := must(api.GetFilesReceiptWithResponse(ctx, id, nil))
	check(files.JSON200 != nil || files.JSON202 != nil, "receipt")
}

// retrying adds the token, and repeats a request that a busy node answers with 503
// or 504. Every call above can be repeated.
type retrying struct{}

func (retrying) Do(req *http.Request) (*http.Response, error) {
	req.Header.Set("Authorization", "Bearer "+os.Getenv("TOKEN"))
	for tries := 1; ; tries++ {
		resp, err := http.DefaultClient.Do(req)
		if err != nil || resp.StatusCode < 503 || tries == 60 {
			return resp, err
		}
		resp.Body.Close()
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
		time.Sleep(time.Duration(seconds) * time.Second)
		if req.GetBody != nil {
			req.Body = must(req.GetBody())
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func check(good bool, what string) {
	if !good {
		log.Fatal("wrong answer: ", what)
	}
}
