// Command shop is a small shop whose database holds pseudonyms in place of names. ./start runs it with its node.
package main

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"cloakroom/client"
)

func main() {
	log.Fatal(run())
}

func run() error {
	token, err := client.NewToken([]byte(os.Getenv("CLOAKROOM_TOKEN")))
	if err != nil {
		return err
	}
	people, err := client.New(client.Config{Addr: os.Getenv("CLOAKROOM_ADDR"), Token: token, Purpose: "display"})
	if err != nil {
		return err
	}
	db, err := openDB(filepath.Join(os.Getenv("SHOP_DATA"), "shop.db"))
	if err != nil {
		return err
	}
	shop := &Shop{DB: db, People: people}
	go claimDaily(shop) // ends with the process

	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
	if err != nil {
		return err
	}
	log.Printf("The shop is at http://%s", listener.Addr())
	return http.Serve(listener, newHandler(shop))
}

func claimDaily(shop *Shop) {
	for day := time.Tick(24 * time.Hour); ; <-day {
		if err := shop.ClaimRecent(context.Background()); err != nil {
			log.Print(err)
		}
	}
}
