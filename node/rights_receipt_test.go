package node_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// verified returns what the receipt in a successful answer states.
func (h *testNode) verified(answer response) client.Receipt {
	h.t.Helper()
	keys := must[client.ReceiptKeys](h.t)(client.ParseReceiptKeys([]byte(h.call("GET", "/v1/keys", "").body)))
	return must[client.Receipt](h.t)(keys.Verify([]byte(answer.want(h.t, 200, "").body)))
}

func TestAReceiptGivesNoDateIfTheBackupsStoppedAroundTheErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.must(l.node.SetForgetSeconds(t.Context(), 2))
		ada := l.deposit(withName("Ada"))
		report := sysapi.BackupStore{ID: "a", Name: "/backups/", MaxAgeSec: 86400, EverySec: 240}
		report.Saved = time.Now().Add(time.Second - directory.SaverSilence)
		l.must(l.node.Backups().ReportStore(t.Context(), report))
		l.callByID("DELETE", ada, "").want(t, 200, "")
		await(t, "the files are replaced", func() bool {
			l.deposit(withName("Grace")) // without writes, the shard would take a minute
			<-time.After(time.Second)
			return l.callSubject("GET", ada, "/receipt", "").status == 200
		})
		got := l.verified(l.callSubject("GET", ada, "/receipt", ""))
		if got.Backups != "may be in a reported backup" || !got.BackupsUntil.IsZero() {
			t.Errorf("got %q until %v, want no date", got.Backups, got.BackupsUntil)
		}
	})
}

func TestAReceiptNamesARetiredFieldThatTheGrantDoesNotCover(t *testing.T) {
	withSupport := func(cfg *node.Config) {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "support", Token: []byte("token-support"), Grant: directory.Grant{
			Actions: []actions.Action{actions.Update},
			Domains: node.DomainNumbers(0),
			Fields:  []cloakroom.FieldNumber{2, 4},
			Form:    directory.FormPlain,
		}})
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSupport)
		with := h.deposit("{" + nameAndEmail + "}")
		without := h.deposit(withName("Grace"))
		// The granted field 4 takes the name of field 3.
		renamed := strings.Replace(emailField, `"type":"email"`, `"type":"phone","number":4`, 1)
		epoch := 1
		for _, second := range []string{strings.Replace(renamed, "email", "phone", 1), renamed} {
			var answer response
			answer, epoch = h.putSchema(epoch, keptField+","+second)
			answer.want(t, 200, "")
		}
		erase := func(who deposited, token, name string, fields, notErased []string) {
			t.Helper()
			got := h.verified(h.callSubject("DELETE", who, "/fields?fields="+name, "", "Authorization", "Bearer "+token))
			if !slices.Equal(got.Fields, fields) || !slices.Equal(got.RetiredNotErased, notErased) {
				t.Errorf("got %v without %v, want %v without %v", got.Fields, got.RetiredNotErased, fields, notErased)
			}
		}
		erase(with, "token-support", "email", []string{"email"}, []string{"email.3"})
		erase(without, "token-support", "email", []string{"email"}, []string{"email.3"})
		erase(with, "token-support", "display_name", []string{"display_name"}, nil)
		if got := h.verified(h.callSubject("DELETE", with, "/fields?fields=email", "")); len(got.Fields) != 2 || got.RetiredNotErased != nil {
			t.Errorf("with a grant for all fields: got %+v", got)
		}
	})
}

func TestARestoredCopyCannotSignForTheOriginal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		// sign erases somebody, and returns the cluster's keys with a receipt of each kind of erasure.
		sign := func(l *testCluster) (client.ReceiptKeys, []string) {
			who := l.deposit("{" + nameAndEmail + "}")
			field := l.callSubject("DELETE", who, "/fields?fields=email", "").want(t, 200, "").body
			person := l.callByID("DELETE", who, "").want(t, 200, "").body
			keys := must[client.ReceiptKeys](t)(client.ParseReceiptKeys([]byte(l.call("GET", "/v1/keys", "").body)))
			return keys, []string{field, person}
		}
		keys := map[string]client.ReceiptKeys{}
		receipts := map[string][]string{}
		l := newCluster(t, options{disk: "continuous"})
		keys["original"], receipts["original"] = sign(l)
		backup := takeBackup(t, l.node, sysapi.BackupOrder{})
		keys["rehearsal"], receipts["rehearsal"] = sign(l.restore(backup).accept())
		restored := l.restore(backup).accept()
		keys["restored"], receipts["restored"] = sign(restored)
		keys["again"], receipts["again"] = sign(restored.restore(takeBackup(t, restored.node, sysapi.BackupOrder{})).accept())

		earlier := map[string][]string{"rehearsal": {"original"}, "restored": {"original"}, "again": {"original", "restored"}}
		for fetched, list := range keys {
			for signer := range receipts {
				for _, text := range receipts[signer] {
					got, err := list.Verify([]byte(text))
					wantEarlier := slices.Contains(earlier[fetched], signer)
					wantValid := wantEarlier || signer == fetched
					if (err == nil) != wantValid || got.EarlierHistory != wantEarlier {
						t.Errorf("a receipt of %s with the keys of %s: got %+v, %v", signer, fetched, got, err)
					}
				}
			}
		}

		// The id of the key is not signed, so anybody can change it.
		keyID := regexp.MustCompile(`"key":"\w+"`)
		changed := keyID.ReplaceAllString(receipts["rehearsal"][1], keyID.FindString(receipts["original"][1]))
		_, err := keys["original"].Verify([]byte(changed))
		wantError(t, err, "another history")
	})
}
