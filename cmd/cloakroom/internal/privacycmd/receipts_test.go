package privacycmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestSavedDocumentsAreReadFromJSONOrHTTPOutputUpToAnError(t *testing.T) {
	for file, want := range map[string]string{
		"{}{\r\n}\r\n\ufeff[{}, {}]": "4 <nil>",
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/2 200 \r\nA: {\r\n\r\n{}HTTP/1.1 200 OK\r\n\r\n{}": "2 <nil>",
		"\xff\xfe{\x00}\x00": "1 <nil>", "{}\n{\x00}\x00": "1 line 2 is in another encoding",
		"{}\n2 erased": "1 line 2 is not JSON", "{}\n{\"a\":\"b\nc\"}": "1 receipt 2 is not JSON",
	} {
		if documents, err := savedDocuments([]byte(file)); !strings.HasPrefix(fmt.Sprint(len(documents), " ", err), want) {
			t.Errorf("%q: got %d, %v", file, len(documents), err)
		}
	}
}

func FuzzSavedDocuments(f *testing.F) {
	f.Fuzz(func(_ *testing.T, text string) { savedDocuments([]byte(text)) })
}
