package bench

import (
	"bytes"
	"fmt"
	"slices"
)

const noPostgres = "PostgreSQL is not installed, or `-postgres` is empty: Cloakroom is measured alone."

// Search is the result of the scenario "search". Each pair has Cloakroom first, and then PostgreSQL.
type Search struct {
	People       int      `json:"people"`
	Postgres     string   `json:"postgres"` // its version; "": it did not run
	Contains     [2]Times `json:"contains"`
	Miss         [2]Times `json:"contains_without_hit"`
	Equals       [2]Times `json:"equals"`
	Compared     int      `json:"short_answers_compared"`
	ArrangeNew   Times    `json:"arrange_new_people"`
	ArrangeAgain Times    `json:"arrange_again"`
	Name         [2]Index `json:"name_index"`
	Email        [2]Index `json:"email_index"`
	Unique       Index    `json:"unique"`
}

// Times is how long calls took, one after the other.
type Times struct {
	Calls  int     `json:"calls"`
	Median float64 `json:"median_ms"`
	P95    float64 `json:"p95_ms"`
}

// Index is the cost of indexing a field that has its values already.
type Index struct {
	Seconds float64 `json:"seconds"`
	Bytes   int64   `json:"bytes"`
}

func timesOf(ms []float64) Times {
	slices.Sort(ms)
	return Times{Calls: len(ms), Median: spreadOf(ms).Median, P95: ms[len(ms)*95/100]}
}

func (p *Part) searchTable(b *bytes.Buffer) {
	v := p.Search
	if v == nil {
		return
	}
	head(b, thousands(v.People)+" people", ours, "PostgreSQL "+v.Postgres, "ratio", "go for")
	row := func(name string, our, their float64, goal string, met bool) {
		if !met {
			goal += ": **missed**"
		}
		line(b, name, figure(our), figure(their), ratio(our, their), goal)
	}
	under := func(name string, our, their, limit float64) {
		row(name, our, their, "at most "+figure(limit), our <= limit)
	}
	relative := func(name string, t [2]Times, limit float64) {
		row(name+", median ms", t[0].Median, t[1].Median, "a ratio under "+figure(limit), t[0].Median < limit*t[1].Median || v.Postgres == "")
		under("the same, p95", t[0].P95, t[1].P95, 10)
	}
	relative("`contains`, first 20 hits", v.Contains, 1)
	under("`contains` without a hit, median ms", v.Miss[0].Median, v.Miss[1].Median, 10)
	under("the same, p95", v.Miss[0].P95, v.Miss[1].P95, 10)
	relative("`equals` on an e-mail address", v.Equals, 1.5)
	under("`arrange` of 5,000 people who recur, median ms", v.ArrangeAgain.Median, 0, 15)
	under("the same for new people", v.ArrangeNew.Median, 0, 15)
	for i, x := range [][2]Index{v.Name, v.Email} {
		under("index of "+[]string{"names", "e-mail addresses"}[i]+", bytes a person", float64(x[0].Bytes)/float64(v.People), float64(x[1].Bytes)/float64(v.People), 60)
		row("seconds to build it", x[0].Seconds, x[1].Seconds, "–", true)
	}
	row("seconds to turn `unique` on", v.Unique.Seconds, 0, "–", true)
	if v.Postgres == "" {
		fmt.Fprintf(b, "\n%s\n", noPostgres)
	} else {
		fmt.Fprintf(b, "\nBoth found the same people for all %s queries with 1 to 19 hits, and the same number for all others.\n", thousands(v.Compared))
	}
}
