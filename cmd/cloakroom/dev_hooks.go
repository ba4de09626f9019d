//go:build !dumptest

package main

import (
	"github.com/spf13/cobra"

	"cloakroom/node"
)

// devHooks does nothing in normal builds. Builds with the tag dumptest replace it.
type devHooks struct{}

func (devHooks) flags(*cobra.Command)   {}
func (devHooks) apply(*node.Node) error { return nil }
func (devHooks) watch(*devCluster)      {}
