package main

import (
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// purposeFlag adds --purpose to a command that writes subjects.
func (a *app) purposeFlag(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&a.purpose, "purpose", "", "what the values are for, if your grant lists purposes")
	return c
}

// client returns a client for the API port, configured by the flags.
func (a *app) client() (*client.Client, error) {
	cfg := client.Config{Addr: a.addr, CACert: a.caCert, Purpose: a.purpose, Actor: a.actor, Timeout: a.timeout, Total: a.timeout}
	if isTerminal(a.err) && !a.hasBar {
		var once sync.Once // per command, however many requests it sends
		cfg.Slow = func() { once.Do(func() { fmt.Fprintln(a.err, "No answer yet: waiting for a leader…") }) }
	}
	if a.tokenFile != "" {
		token, err := a.readToken(a.tokenFile)
		if err != nil {
			return nil, err
		}
		cfg.Token = token
	}
	if err := a.pinAPIServer(&cfg); err != nil {
		return nil, err
	}
	server, err := client.New(cfg)
	if err != nil {
		return nil, usage(err)
	}
	return server, nil
}

// withClient calls use with a client for the API port.
func (a *app) withClient(use func(*client.Client) error) error {
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	return use(server)
}
