package operator

// Roll is the former name of [PrincipalLister].
//
// Deprecated: Use PrincipalLister.
type Roll = PrincipalLister

// Entry is the former name of [Joins].
//
// Deprecated: Use Joins.
type Entry = Joins
