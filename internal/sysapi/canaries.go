package sysapi

// Canary is an invented person whose readers are reported.
type Canary struct {
	Name    string   `json:"name"`
	Suspend bool     `json:"suspend"`         // readers are suspended too
	Spare   []string `json:"spare,omitempty"` // principals that are not suspended
	// State says in a list why the canary raises no alarm: its person is "erased", "expired" or "missing".
	// It is "unknown" if the shard does not answer, and empty if the canary works.
	State string `json:"state,omitempty"`
}

// AddCanary is the body of POST /v1/sys/canaries.
type AddCanary struct {
	Subject string `json:"subject"` // any pseudonym of the person
	Canary
}
