package bench

import (
	"bytes"
	"fmt"
	"slices"
)

// The tables of the scenario "growth".
const (
	capacityTable  = "capacity"
	processorTable = "processor"
	callsTable     = "calls"
	erasureTable   = "erasure"
	nodeTable      = "node"
	answersTable   = "answers"
)

// GrowthColumn is one cluster of the scenario "growth".
type GrowthColumn struct {
	Nodes        int  `json:"nodes"`
	ReadReplicas bool `json:"read_replicas"`
}

// String returns the column's heading.
func (c GrowthColumn) String() string {
	if c.ReadReplicas {
		return fmt.Sprintf("%d, with read replicas", c.Nodes)
	}
	return fmt.Sprintf("%d nodes", c.Nodes)
}

// GrowthCell is one figure of the scenario "growth".
type GrowthCell struct {
	Table  string       `json:"table"`
	Row    string       `json:"row"`
	Column GrowthColumn `json:"column"`
	Value  Spread       `json:"value"`
}

// String returns the figure as its table shows it.
func (c GrowthCell) String() string {
	switch {
	case c.Table == capacityTable:
		return fmt.Sprintf("%.1f", c.Value.Median)
	case c.Table == answersTable, c.Value.Max == 0:
		return thousands(c.Value.Median)
	}
	return c.Value.String()
}

// growthCell returns a cell, or nil if it was not measured.
func (p *Part) growthCell(table, row string, column GrowthColumn) *GrowthCell {
	for i, c := range p.Growth {
		if c.Table == table && c.Row == row && c.Column == column {
			return &p.Growth[i]
		}
	}
	return nil
}

// growthColumns returns the measured clusters, those without read replicas first.
func (p *Part) growthColumns() (columns []GrowthColumn) {
	for _, readReplicas := range []bool{false, true} {
		for _, c := range p.Growth {
			if c.Column.ReadReplicas == readReplicas && !slices.Contains(columns, c.Column) {
				columns = append(columns, c.Column)
			}
		}
	}
	return columns
}

func (p *Part) growthTables(b *bytes.Buffer) {
	columns := p.growthColumns()
	if len(columns) == 0 {
		return
	}
	p.growthTable(b, columns, capacityTable, "capacity beside "+columns[0].String()+"; higher is better")
	p.growthTable(b, columns, processorTable, "processor µs of all nodes for a request")
	p.growthTable(b, columns, callsTable, "calls between nodes for a request")
	p.growthTable(b, columns, erasureTable, "ms for one caller")
	p.growthTable(b, columns, nodeTable, "one node")
	p.growthTable(b, columns, answersTable, "answers")
}

func (p *Part) growthTable(b *bytes.Buffer, columns []GrowthColumn, table, title string) {
	headings := []string{title}
	for _, column := range columns {
		headings = append(headings, column.String())
	}
	head(b, headings...)
	var written []string
	for _, c := range p.Growth {
		if c.Table != table || slices.Contains(written, c.Row) {
			continue
		}
		written = append(written, c.Row)
		cells := []string{c.Row}
		for _, column := range columns {
			text := "–"
			if cell := p.growthCell(table, c.Row, column); cell != nil {
				text = cell.String()
			}
			cells = append(cells, text)
		}
		line(b, cells...)
	}
}
