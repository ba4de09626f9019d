// Package local describes the running incarnation of this node. Every other component of the cluster gets
// the same [Node], which holds:
//
//   - the [Config]. Package cluster exports its types under the same names.
//   - the clocks and ticks.
//   - the newest view of the directory, with the lease that lets it authorize requests ([Views]).
//   - the [History] of the node's folder, which shows whether it was restored from an old copy.
//
// The package also defines the timeouts of calls between nodes, and the errors that tell a caller whether
// it may retry at another node. It makes no calls, starts no goroutine, and is safe for concurrent use.
package local
