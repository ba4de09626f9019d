package node

// Deprecated: use [MinFreeSpace].
const LeastRoom = MinFreeSpace

// Deprecated: use [Node.CheckReady].
func (n *Node) Able() error { return n.CheckReady() }

// Deprecated: use [Node.Losses].
func (n *Node) HasLoss() bool { return len(n.Losses()) > 0 }
