package placement

// Deprecated: Use [Health].
type Sight = Health

// FitsReadReplica reports whether the node has room for a further read replica of that size.
//
// Deprecated: Use [PlanReadReplicas].
func (r NodeRoom) FitsReadReplica(size int64) bool { return r.whyNotAdd(size) == "" }

// MustDropReadReplica reports whether the node is too full to keep all its read replicas. size is that of a shard.
//
// Deprecated: Use [PlanReadReplicas].
func (r NodeRoom) MustDropReadReplica(size int64) bool { return r.whyDrop(size) != "" }
