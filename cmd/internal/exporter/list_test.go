package exporter

import (
	"context"
	"encoding/csv"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

const (
	ada  = "00000000-0000-4000-8000-000000000001"
	gone = "00000000-0000-4000-8000-000000000002"
)

// exportNames resolves one person at a time, as a small budget would. It knows only ada.
func exportNames(t *testing.T, input string, cfg Config) (output, warnings string, _ error) {
	t.Helper()
	list, err := OpenList(strings.NewReader(input))
	if err != nil {
		return "", "", err
	}
	cfg.Query.Fields = []string{"name"}
	cfg.Resolve = func(_ context.Context, ids []cloakroom.Pseudonym, _ client.Query) (*client.Resolved, int, error) {
		got := &client.Resolved{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
		if len(ids) > 0 && ids[0].String() == ada {
			got.Subjects[ids[0]] = client.Fields{"name": client.Text("Ada")}
		}
		return got, min(len(ids), 1), nil
	}
	var out strings.Builder
	_, err = Run(t.Context(), cfg, list, &out)
	return out.String(), strings.Join(list.Warnings(), "\n"), err
}

func TestTablesAndAuditListsAreExported(t *testing.T) {
	const invoices = "nr;name;sum;id\n1;a;-7,50;\n2;=b;-1+1;ADA\n;;;\n3;'=c;2;GONE\n4;d;3;ADA\n5;e;4;NULL\n"
	const page = `{"people":[{"id":"ADA","first":"t","last":"u","fields":["a","b"],"addresses":["::1"]}],"next":"ADA"}`
	join, fill := Config{LeftJoin: true}, strings.NewReplacer("ADA", ada, "GONE", gone).Replace
	for _, c := range []struct {
		cfg               Config
		input, want, says string
	}{
		{join, invoices, "nr,key_name,sum,id,name\n1,a,\"-7,50\",,\n2,'=b,'-1+1,ADA,Ada\n,,,,\n3,'=c,2,GONE,\n4,d,3,ADA,Ada\n5,e,4,NULL,\n", ""},
		{Config{}, invoices, "nr,pseudonym,name\n2,ADA,Ada\n4,ADA,Ada\n", "drops 2 of the list's 4 columns"},
		{Config{}, "nr,id\n1,\n", "nr,pseudonym,name\n", "empty in 1 of the rows"},
		{join, "GONE\nADA\n", "pseudonym,name\nGONE,\nADA,Ada\n", ""},
		{Config{LeftJoin: true, NDJSON: true}, "a,a,id\n1,2,GONE\n", `{"a":"1","a_2":"2","id":"GONE"}` + "\n", ""},
		{join, "ID   FIRST  LAST  ACTIONS  FIELDS\r\nADA  t  u  -  a,b\r\n\r\nGONE  t  u  erase  \r\n", "ID,FIRST,LAST,ACTIONS,FIELDS,name\nADA,t,u,,\"a,b\",Ada\nGONE,t,u,erase,,\n", ""},
		{join, page + `{"people":[{"id":"GONE","more_addresses":true}],"gaps":[{"node":"n1"}]}`, "id,first,last,actions,fields,addresses,name\nADA,t,u,,\"a,b\",::1,Ada\nGONE,,,,,...,\n", "gaps"},
		{join, page, "", "cut short"},
		{join, `{"reads":[]}`, "", "not a list of people"},
		{join, "a,b,id\n1,\xff,ADA\n", "", "UTF-8"},
		{join, "a,id\n1,nobody\n", "", "line 2"},
		{join, "id,customer\n1,nobody\n", "", "name it pseudonym"},
	} {
		got, says, err := exportNames(t, fill(c.input), c.cfg)
		if err != nil {
			says = err.Error()
		}
		if got != fill(c.want) || !strings.Contains(says, c.says) || c.says == "" && says != "" {
			t.Errorf("%q: got %q and %q, want %q and %q", c.input, got, says, c.want, c.says)
		}
	}
}

func FuzzLeftJoinWritesATable(f *testing.F) {
	f.Fuzz(func(t *testing.T, input string) {
		got, _, _ := exportNames(t, input, Config{LeftJoin: true})
		if _, err := csv.NewReader(strings.NewReader(got)).ReadAll(); err != nil {
			t.Errorf("%v in %q", err, got)
		}
	})
}
