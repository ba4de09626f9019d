package xlsx

import (
	"bytes"
	"encoding/xml"
	"strconv"
)

// texts holds the shared strings, which cells refer to by index. It keeps only those that a sheet uses.
type texts struct {
	used   [maxTexts / 64]uint64 // a bit for each index
	needed int                   // the highest used index, plus 1
	all    []byte
	ends   []uint32 // in all, for each index below needed
}

// index returns the index in a cell's value, or -1.
func index(value []byte) int {
	i, err := strconv.Atoi(string(bytes.TrimSpace(value)))
	if err != nil || i >= maxTexts {
		return -1
	}
	return i
}

// use makes load keep the text that a cell's value refers to.
func (t *texts) use(value []byte) {
	if i := index(value); i >= 0 {
		t.used[i/64] |= 1 << (i % 64)
		t.needed = max(t.needed, i+1)
	}
}

func (t *texts) load(p *part) error {
	count := 0
	return p.each(func(start xml.StartElement) error {
		if start.Name.Local != "si" {
			return nil
		}
		if count == maxTexts {
			return errTexts
		}
		c, err := readContent(p.Token, "si")
		if t.used[count/64]&(1<<(count%64)) != 0 {
			t.all = append(t.all, unescape(c.text)...)
		}
		if count < t.needed {
			t.ends = append(t.ends, uint32(len(t.all))) //nolint:gosec // at most maxBytes
		}
		count++
		return err
	})
}

// get returns the text that a cell's value refers to.
func (t *texts) get(value []byte) (text []byte, ok bool) {
	i := index(value)
	if i < 0 || i >= len(t.ends) {
		return nil, false
	}
	var start uint32
	if i > 0 {
		start = t.ends[i-1]
	}
	return t.all[start:t.ends[i]:t.ends[i]], true
}
