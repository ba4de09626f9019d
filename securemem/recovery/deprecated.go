package recovery

// Gathering is the former name of [Collector].
//
// Deprecated: Use Collector.
type Gathering = Collector

// NewGathering is the former name of NewCollector.
//
// Deprecated: Use NewCollector.
func NewGathering(cfg Config) (*Collector, error) { return NewCollector(cfg) }

// Patience is the former name of [ShareTimeout].
//
// Deprecated: Use ShareTimeout.
const Patience = ShareTimeout
