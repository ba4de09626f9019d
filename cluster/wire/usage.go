package wire

// Usage is a part of a node's report, which travels as JSON.
type Usage struct {
	Reads    uint64 // requests that have read people since the node started
	Writes   uint64 // requests that have changed people since then
	Subjects uint64 // in the shards that the node leads
	Memory   uint64 // bytes of record memory in use
}
