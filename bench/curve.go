package bench

import (
	"bytes"
	"slices"
)

// Curve is how figures change with one number.
type Curve struct {
	Title  string   `json:"title"`
	Axis   string   `json:"axis"`
	Points []string `json:"points"`
	Rates  []Series `json:"rates"` // ids a second; in the table and the picture
	Notes  []Series `json:"notes"` // only in the table
}

// Series is one figure, by point.
type Series struct {
	Name   string            `json:"name"`
	Values map[string]Spread `json:"values"`
}

// curve begins the scenario's curve.
func (r *run) curve(title, axis string) *Curve {
	r.part.Curve = &Curve{Title: title, Axis: axis}
	return r.part.Curve
}

func (c *Curve) draw(point, name string, row Row) { c.set(&c.Rates, point, name, row.PerSecond) }

func (c *Curve) note(point, name string, value float64) {
	c.set(&c.Notes, point, name, Spread{value, value, value})
}

func (c *Curve) set(all *[]Series, point, name string, value Spread) {
	if !slices.Contains(c.Points, point) {
		c.Points = append(c.Points, point)
	}
	for _, s := range *all {
		if s.Name == name {
			s.Values[point] = value
			return
		}
	}
	*all = append(*all, Series{name, map[string]Spread{point: value}})
}

func (c *Curve) table(b *bytes.Buffer) {
	head(b, append([]string{c.Axis}, c.Points...)...)
	for i, s := range slices.Concat(c.Rates, c.Notes) {
		cells := []string{s.Name}
		if i < len(c.Rates) {
			cells[0] = "ids/s, " + s.Name
		}
		for _, point := range c.Points {
			cells = append(cells, figure(s.Values[point].Median))
		}
		line(b, cells...)
	}
}
