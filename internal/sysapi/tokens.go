package sysapi

// Rotation is the body of POST /v1/sys/principals/{name}/rotate.
type Rotation struct {
	TokenHash string `json:"token_hash"`        // see [Grant.TokenHash]
	Overlap   string `json:"overlap,omitempty"` // how long earlier tokens still work; default "24h"
	Wrap      string `json:"wrap,omitempty"`    // see [Grant.Wrap]
}

// Tokens describes a principal's earlier tokens and its single-use code.
type Tokens struct {
	OldEnds  string `json:"old_ends,omitempty"`  // RFC 3339; set while an earlier token works
	Code     string `json:"code,omitempty"`      // waiting, expired, exchanged or reused
	CodeEnds string `json:"code_ends,omitempty"` // RFC 3339; set while the code is waiting
}
