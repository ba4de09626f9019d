package console

// Token is the former name of [TokenFile].
//
// Deprecated: Use TokenFile.
type Token = TokenFile
