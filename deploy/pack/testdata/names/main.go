// Names stores a name with "deposit NAME", and prints it with "resolve ID".
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"cloakroom/client"
)

func main() {
	token, err := client.NewToken([]byte(os.Getenv("TOKEN")))
	check(err)
	c, err := client.New(client.Config{Addr: os.Getenv("ADDR"), Token: token})
	check(err)
	defer c.Close()
	if os.Args[1] == "deposit" {
		person, err := c.Deposit(context.Background(), client.Subject{Fields: client.Fields{"display_name": client.Text(os.Args[2])}})
		check(err)
		fmt.Println(person.ID)
		return
	}
	names, err := c.Names(context.Background(), os.Args[2:], "display_name", "Customer", client.Query{})
	check(err)
	fmt.Println(names[0])
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
