// Package client is the Go client of Cloakroom's HTTP API.
//
// Create one [Client] with [New] and share it: it keeps its connections open and is safe for
// concurrent use. [Client.Deposit] stores a person's values and returns a pseudonym, which your
// database keeps in their place. [Client.Resolve] turns pseudonyms back into values,
// [Client.Search] finds people by a value, and [Client.Erase] removes a person for good.
// [Client.MintRead] lets a browser fetch values itself. [WithActor] names the person on whose
// behalf a call is made.
//
// The client adds idempotency keys, retries the calls that are safe to repeat, fails over between
// nodes, and sees its own writes. It returns a refusal of the server as a [Problem] (RFC 9457),
// which [errors.Is] matches against the sentinels of package cloakroom:
//
//	if errors.Is(err, cloakroom.ErrNotFound) { … }
//
// It never puts a value, a pseudonym or a bearer token into an error or a log line:
// [Value] and [Token] print as a placeholder with every verb, and transport
// errors omit the URL, whose path may hold a pseudonym.
//
// The module is called cloakroom and is in no registry. "make dist" packs the client as a module
// that requires no other. Unpack it in your application's folder:
//
//	tar -xf cloakroom_VERSION_go-client.tar.gz
//	go mod edit -require cloakroom@v0.0.0 -replace cloakroom=./cloakroom-client
//	go mod tidy
package client
