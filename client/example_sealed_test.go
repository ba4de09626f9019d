package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"cloakroom/client"
	"cloakroom/client/clienttest"
	"cloakroom/client/sealed"
)

// A writer needs only the public key, and only the holder of the private key can read.
func ExampleSealedField() {
	server := clienttest.New() // stands in for a cluster
	defer server.Close()
	token, _ := client.NewToken([]byte(clienttest.Token))
	ctx := context.Background()

	key, err := sealed.GenerateKey() // or sealed.ParsePrivateKey, with the text of a file
	if err != nil {
		log.Fatal(err)
	}
	cfg := client.Config{
		Addr:   server.URL,
		Token:  token,
		Sealed: map[string]client.SealedField{"national_id": {Readers: []*sealed.PublicKey{key.Public()}}},
	}
	writer, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer writer.Close()
	cfg.PrivateKeys = []*sealed.PrivateKey{key}
	reader, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer reader.Close()

	ada, err := writer.Deposit(ctx, client.Subject{Fields: client.Fields{"national_id": client.Text("AB 12 34 56 C")}})
	if err != nil {
		log.Fatal(err)
	}
	for _, c := range []*client.Client{reader, writer} {
		found, err := c.Get(ctx, ada.ID, client.Query{})
		if err != nil {
			log.Fatal(err)
		}
		if v := found.Fields["national_id"]; v.Err() == nil {
			fmt.Println(v.Text())
		} else if errors.Is(v.Err(), sealed.ErrNoKey) {
			fmt.Println(v.Err())
		}
	}
	// Output:
	// AB 12 34 56 C
	// open field national_id: no private key was given
}
