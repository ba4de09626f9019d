// Package terminal gives a test a pseudo-terminal, for commands that ask only at a terminal. It needs Linux.
package terminal
