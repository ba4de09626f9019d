package sysapi

// Canary is an invented person whose readers are reported.
type Canary struct {
	Name    string   `json:"name"`
	Suspend bool     `json:"suspend"`         // readers are suspended too
	Spare   []string `json:"spare,omitempty"` // principals that are not suspended
}

// AddCanary is the body of POST /v1/sys/canaries.
type AddCanary struct {
	Subject string `json:"subject"` // any pseudonym of the person
	Canary
}
