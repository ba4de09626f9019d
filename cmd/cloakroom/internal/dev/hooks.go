//go:build !dumptest

package dev

import (
	"github.com/spf13/cobra"

	"cloakroom/node"
)

// hooks does nothing in normal builds. Builds with the tag dumptest replace it.
type hooks struct{}

func (hooks) flags(*cobra.Command)   {}
func (hooks) apply(*node.Node) error { return nil }
func (hooks) watch(*cluster)         {}
