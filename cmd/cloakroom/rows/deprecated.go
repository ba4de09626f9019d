package rows

// Source is the former name of [Reader].
//
// Deprecated: Use Reader.
type Source = Reader
