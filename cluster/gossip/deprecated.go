package gossip

// Deprecated: Use [Gossip.Refresh].
func (g *Gossip) Look() { g.Refresh() }
