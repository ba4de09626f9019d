// Package server runs the servers that the benchmark measures, and watches them through /proc.
package server

import (
	"context"

	child "cloakroom/internal/test/server"
)

// Config says what to run.
type Config = child.Config

// Server is a running child process. It is safe for concurrent use, except for AwaitReady.
type Server struct{ *child.Server }

// Start runs the command and waits until it prints a line with the word "ready".
func Start(ctx context.Context, cfg Config) (*Server, error) {
	s, err := child.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &Server{s}, nil
}
