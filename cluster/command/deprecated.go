package command

// Deprecated: Use [LinkTombstones].
const KeepKin = LinkTombstones
