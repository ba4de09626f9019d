//go:build dumptest

package dev

import (
	"bufio"
	"io"
	"os"

	"github.com/spf13/cobra"

	"cloakroom/node"
)

// hooks lets the dump test read the keys of dev's nodes through two inherited pipes, and make
// the nodes leak secrets on purpose. It exists only in builds with the tag dumptest.
type hooks struct {
	keys bool
	leak bool
}

func (h *hooks) flags(c *cobra.Command) {
	flags := c.Flags()
	flags.BoolVar(&h.keys, dumpTestKeys, false, "answer each line on descriptor 3 with all keys, inverted, on 4")
	flags.BoolVar(&h.leak, dumpTestLeak, false, "leak names and keys")
}

// apply makes a node leak, if the flag asks for it. It runs before the node serves requests.
func (h *hooks) apply(n *node.Node) error {
	if h.leak {
		return n.LeakForTest()
	}
	return nil
}

// watch answers each line on descriptor 3 on descriptor 4, with the keys of all running nodes and
// then the line "end".
func (h *hooks) watch(c *cluster) {
	if h.keys {
		go writeKeys(c, os.NewFile(3, "ask"), os.NewFile(4, "tell")) // ends with the pipe
	}
}

func writeKeys(c *cluster, in io.Reader, out io.Writer) {
	for lines := bufio.NewScanner(in); lines.Scan(); {
		for _, n := range c.runningNodes() {
			if n.TellKeys(out) != nil {
				return
			}
		}
		if _, err := io.WriteString(out, "end\n"); err != nil {
			return
		}
	}
}
