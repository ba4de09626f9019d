package rows

import (
	"io"
	"strings"
	"testing"
)

const listedID = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"

// listed returns the pseudonyms of a list, in which <id> stands for listedID.
func listed(text string) (ids []string, _ error) {
	list, err := OpenList(strings.NewReader(strings.ReplaceAll(text, "<id>", listedID)))
	if err != nil {
		return nil, err
	}
	for {
		cells, _, err := list.Next()
		if err == io.EOF {
			return ids, nil
		} else if err != nil {
			return nil, err
		}
		id, err := ParseID(cells[min(list.ID, len(cells)-1)])
		if err != nil {
			return nil, err
		}
		ids = append(ids, id.String())
	}
}

func TestAnIDListIsReadInTheSameFormatsAsAnImportFile(t *testing.T) {
	digits := strings.ReplaceAll(listedID, "-", "")
	for _, text := range []string{
		"nr;pseudonym;Total, net\n1;<id>;9,90\n",
		"nr|id\n--|--\n1|<id>\nnr|id\n",
		"sep=:\nnr:marker\n1:ckbnob6pukjvhg7gzkpsgz4dy2fm\n",
		"Invoices \"March\"\nID,4711\n,\nid,pseudonym\n1,<id>\n",
		"\tid\n0\t<id>\n",
		"kind,id\npseudonym,<id>\n",
		"city,id\nKöln, \"<id>\"\n",
		"user_id\n<id>", "sep=;\n<id>", zipped(listedID),
		"{<id>}", "URN:UUID:<id>", `="<id>"`, "'<id>", digits, "0x" + digits, `\x` + digits,
	} {
		if got, err := listed(text); err != nil || len(got) != 1 || got[0] != listedID {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestAnIDAboveTheHeaderIsAnErrorAndNotSkippedAsATitle(t *testing.T) {
	for _, top := range []string{"<id>", "Title\n<id>", "1;<id>", "<id> <id>", `<id>"`, listedID[:35]} {
		if got, err := listed(top + "\nid\n<id>\n"); err == nil {
			t.Errorf("%q: got %v, want an error", top, got)
		}
	}
}
