package sysapi

// Duplicates counts the values of a unique field that several people have.
type Duplicates struct {
	Field   string `json:"field"`
	Counted bool   `json:"counted"` // false while the node counts, or a shard does not answer
	Values  int    `json:"values"`
	People  int    `json:"people"`
}

// DuplicateList is the answer of GET /v1/duplicates.
type DuplicateList struct {
	Duplicates []Duplicate `json:"duplicates"`
	More       bool        `json:"more"` // the list was cut off after about 1,000 people
}

// Duplicate names the people who share one value of a unique field.
type Duplicate struct {
	Field string   `json:"field"`
	IDs   []string `json:"ids"`
}
