package rows

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

var (
	auditTableStart = regexp.MustCompile(`^ID +FIRST +LAST `)
	auditJSONStart  = regexp.MustCompile(`^(\[\s*)?\{\s*"`)
)

// maxAuditPage limits one JSON document of `audit query`, in bytes.
const maxAuditPage = 64 << 20

// auditOpener recognises the two forms in which `audit query` lists people. For any other text it returns nil.
func (f *File) auditOpener() opener {
	switch top := bytes.TrimSpace(head(f.text(f.in.preview()), 4<<10)); {
	case auditTableStart.Match(top):
		return func(raw io.Reader) records { return &auditTable{lines: bufio.NewScanner(f.text(raw))} }
	case auditJSONStart.Match(top):
		return func(raw io.Reader) records {
			names := cellsOf("id", "first", "last", "actions", "fields", "addresses")
			page := &io.LimitedReader{R: f.text(raw)}
			return &auditJSON{page: page, pages: json.NewDecoder(page), ahead: [][][]byte{names}}
		}
	}
	return nil
}

// auditTable reads columns that are aligned with spaces. No cell contains a space.
type auditTable struct {
	lines       *bufio.Scanner
	line, width int
}

func (t *auditTable) Record() (cells [][]byte, line, cell int, err error) {
	if !t.lines.Scan() {
		if err := t.lines.Err(); err != nil {
			return nil, t.line, 0, err
		}
		return nil, t.line, 0, io.EOF
	}
	t.line++
	cells = bytes.Fields(t.lines.Bytes())
	t.width = cmp.Or(t.width, len(cells))
	for i := range cells {
		if string(cells[i]) == "-" {
			cells[i] = nil
		}
	}
	for len(cells) >= 3 && len(cells) < t.width { // only ID, FIRST and LAST are always filled
		cells = append(cells, nil)
	}
	return cells, t.line, 0, nil
}

// auditJSON reads one JSON document for each page of the answer. Its lines are those of the equivalent table.
type auditJSON struct {
	page       *io.LimitedReader
	pages      *json.Decoder
	ahead      [][][]byte
	line       int
	more, gaps bool
}

func (j *auditJSON) Record() (cells [][]byte, line, cell int, err error) {
	for len(j.ahead) == 0 {
		var page struct {
			People []struct {
				ID, First, Last            string
				Actions, Fields, Addresses []string
				MoreAddresses              bool `json:"more_addresses"`
			}
			Next string
			Gaps []struct{}
		}
		j.page.N = maxAuditPage
		switch err := j.pages.Decode(&page); {
		case j.page.N == 0:
			return nil, j.line, 0, fmt.Errorf("a page of the JSON has more than %d MiB: save the list as CSV", maxAuditPage>>20)
		case err == io.EOF && !j.more:
			return nil, j.line, 0, err
		case err != nil, page.People == nil: // the decoder's error may quote the input
			return nil, j.line, 0, errors.New("the JSON is cut short, or is not a list of people as `audit query --json` prints it; " +
				"if it is another list, save it as CSV")
		}
		j.more, j.gaps = page.Next != "", j.gaps || len(page.Gaps) > 0
		for _, p := range page.People {
			if p.MoreAddresses {
				p.Addresses = append(p.Addresses, "...")
			}
			j.ahead = append(j.ahead, cellsOf(p.ID, p.First, p.Last, strings.Join(p.Actions, ","), strings.Join(p.Fields, ","), strings.Join(p.Addresses, ",")))
		}
	}
	j.line++
	cells, j.ahead = j.ahead[0], j.ahead[1:]
	return cells, j.line, 0, nil
}

func cellsOf(texts ...string) (cells [][]byte) {
	for _, text := range texts {
		cells = append(cells, []byte(text))
	}
	return cells
}
