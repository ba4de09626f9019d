package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/clienttest"
)

// This example stores a person, reads the name back, and erases the person.
func Example() {
	server := clienttest.New() // stands in for a cluster
	defer server.Close()

	token, err := client.NewToken([]byte(clienttest.Token))
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(client.Config{Addr: server.URL, Token: token, Purpose: "display"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	ada, err := c.Deposit(ctx, client.Subject{Fields: client.Fields{
		"display_name": client.Text("Ada Lovelace"),
		"email":        client.Text("ada@example.org"),
	}})
	if err != nil {
		log.Fatal(err)
	}

	// Your database stores only ada.ID. Resolve all ids of a page in one call.
	page, err := c.Resolve(ctx, []cloakroom.Pseudonym{ada.ID}, client.Query{Fields: []string{"display_name"}})
	if err != nil {
		log.Fatal(err)
	}
	name := page.Subjects[ada.ID]["display_name"]
	fmt.Println(name.Text())
	fmt.Println(name) // a Value does not leak into logs

	if _, err := c.Erase(ctx, ada.ID); err != nil {
		log.Fatal(err)
	}
	_, err = c.Get(ctx, ada.ID, client.Query{})
	fmt.Println("erased:", errors.Is(err, cloakroom.ErrNotFound))
	// Output:
	// Ada Lovelace
	// [value]
	// erased: true
}

func ExampleClient_Search() {
	c, server := connect()
	defer server.Close()
	defer c.Close()
	stub(server, `{"ids": ["`+exampleID+`"], "complete": true,
		"subjects": {"`+exampleID+`": {"display_name": "Ada Lovelace"}}}`)

	hits, err := c.Search(context.Background(), client.Search{
		Field:    "display_name",
		Contains: "love",
		Fields:   []string{"display_name"},
	})
	if err != nil {
		log.Fatal(err)
	}
	for _, id := range hits.IDs {
		fmt.Println(id.String(), hits.Subjects[id]["display_name"].Text())
	}
	// Output:
	// 63b6f3a2-9c1e-4d57-8a40-2f7e5b1c9d08 Ada Lovelace
}

// A support tool names the employee behind each request, and the audit log records that name.
func ExampleWithActor() {
	c, server := connect()
	defer server.Close()
	defer c.Close()

	ctx := client.WithActor(context.Background(), "employee-42")
	if _, err := c.ResolveText(ctx, []string{exampleID}, client.Query{Fields: []string{"email"}}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(server.Requests()[0].Header.Get("Cloakroom-Actor"))
	// Output:
	// employee-42
}

// A web server gives its page a grant. The browser then fetches the names, and the server never
// sees them.
func ExampleClient_MintRead() {
	c, server := connect()
	defer server.Close()
	defer c.Close()
	stub(server, `{"grant": "example-grant", "expires": "2027-01-01T12:02:00Z"}`)

	grant, err := c.MintRead(context.Background(), []string{exampleID}, client.MintOptions{Origin: "https://shop.example"})
	if err != nil {
		log.Print(err) // the grant is empty, and the page can still show its fallbacks
	}
	fmt.Printf("cloak-grant=%q\ncloak-ids=%q\n", grant.Grant, grant.IDs)
	// Output:
	// cloak-grant="example-grant"
	// cloak-ids="63b6f3a2-9c1e-4d57-8a40-2f7e5b1c9d08"
}

const exampleID = "63b6f3a2-9c1e-4d57-8a40-2f7e5b1c9d08"

// connect starts a fake server and returns a client for it.
func connect() (*client.Client, *clienttest.Server) {
	server := clienttest.New()
	token, err := client.NewToken([]byte(clienttest.Token))
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(client.Config{Addr: server.URL, Token: token})
	if err != nil {
		log.Fatal(err)
	}
	return c, server
}

// stub makes the server answer every request with body. The fake cannot search or mint.
func stub(server *clienttest.Server, body string) {
	server.Hook(func(w http.ResponseWriter, _ *http.Request) bool {
		io.WriteString(w, body)
		return true
	})
}
