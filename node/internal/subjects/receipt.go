package subjects

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/receiptkey"
	"cloakroom/internal/tombstone"
	"cloakroom/node/internal/access"
	"cloakroom/securemem/keyring"
)

// The signing contexts of receipts; docs/openapi.yaml says what is signed.
const (
	contextReceipt = "erasure-receipt"
	contextFiles   = "files-receipt"
	contextFields  = "fields-receipt"
)

// receiptBody is the statement in an erasure receipt. Within one history, it depends only on the shard's tombstone,
// so a repeated DELETE gives the same bytes and the same signature (Ed25519 is deterministic).
type receiptBody struct {
	Format    int    `json:"format"`
	Cluster   string `json:"cluster"`
	History   string `json:"history,omitempty"` // see historyName; 0.12.0 and older name none
	ID        string `json:"id"`
	Erased    string `json:"erased"` // RFC 3339, by shard time
	Version   string `json:"version"`
	Statement string `json:"statement"`
	Stated    string `json:"stated,omitempty"` // RFC 3339; only of the receipt about files

	Fields         []string `json:"fields,omitempty"` // only of the receipt about fields
	BlockedSources *int     `json:"blocked_sources,omitempty"`
	Unknown        bool     `json:"unknown,omitempty"` // the id led to nobody, in a shard that may have lost it

	// Only the receipt about fields has this: the retired fields of a requested name that the call has left alone.
	RetiredNotErased []string `json:"retired_not_erased,omitempty"`

	// Only the receipt about files has these, and only if a folder of backups with a maximum age was reported.
	Backups      string `json:"backups,omitempty"`
	BackupsUntil string `json:"backups_until,omitempty"` // RFC 3339
}

// signedReceipt is the reply to DELETE. Signed is the exact signed text in base64. Receipt is the same
// statement in readable form.
type signedReceipt struct {
	Receipt   receiptBody `json:"receipt"`
	Signed    string      `json:"signed"`
	Signature string      `json:"signature"`
	Key       string      `json:"key"` // id of the signing key, see /v1/keys
}

// receiptOf returns the statement that a subject is no longer served. erased is in Unix seconds.
func (s *Service) receiptOf(id cloakroom.Pseudonym, erased uint32, version cloakroom.Version) receiptBody {
	view := s.cluster.Directory()
	return receiptBody{
		Format:    1,
		Cluster:   view.ClusterID.String(),
		History:   historyName(view, view.Lineage.ID),
		ID:        id.String(),
		Erased:    time.Unix(int64(erased), 0).UTC().Format(time.RFC3339),
		Version:   version.String(),
		Statement: "no longer served",
	}
}

// filesReceipt checks that a subject is erased. It returns the receipt, or the number of nodes whose files
// may still hold the subject.
func (s *Service) filesReceipt(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym) (receipt []byte, missing int, err error) {
	mark, err := s.store.Find(ctx, c.Rules, nil, id)
	switch {
	case err != nil:
		return nil, 0, err
	case !mark.VisibleTo(c):
		return nil, 0, s.store.NotFoundError(id)
	case !mark.Record.Erased:
		return nil, 0, cloakroom.Because(cloakroom.ErrConflict, "the subject is not erased")
	}
	token, err := s.records.Token(cloakroom.SubjectField, id)
	if err == nil {
		missing, err = s.cluster.Keepers(c.Rules.View.ShardOf(s.records.Slot(id)), token)
	}
	if err != nil || missing > 0 {
		return nil, missing, err
	}
	body := s.receiptOf(id, mark.Record.Expiry, s.store.VersionIn(mark.Domain, mark.Record.Version))
	now := s.now()
	body.Statement = "gone from the files of the cluster"
	body.Stated = now.UTC().Format(time.RFC3339)
	body.Unknown = tombstone.KindOf(mark.Record.Version) == tombstone.Unknown
	if e, ok := s.cluster.Erasure(c.Rules.View.ShardOf(s.records.Slot(id)), token); ok && len(c.Rules.View.BackupStores) > 0 {
		held, until := c.Rules.View.InBackupsAt(&e, now)
		body.Backups = "gone from the reported backups"
		if held {
			body.Backups = "may be in a reported backup"
		}
		if until.After(now) {
			body.BackupsUntil = until.UTC().Format(time.RFC3339)
		}
	}
	return s.sign(contextFiles, body), 0, nil
}

// sign signs body and returns the receipt as JSON.
func (s *Service) sign(purpose string, body receiptBody) []byte {
	signed := mustJSON(body)
	keys := s.keys.PublicKeys()
	return mustJSON(signedReceipt{
		Receipt:   body,
		Signed:    base64.StdEncoding.EncodeToString(signed),
		Signature: base64.StdEncoding.EncodeToString(s.keys.Sign(purpose, signed)),
		Key:       receiptkey.ID(keys[len(keys)-1].Key, body.Cluster, body.History),
	})
}

// historyName returns the name of a lineage in receipts. The first one has no id, and is named after the cluster.
func historyName(view *directory.View, lineage directory.ID) string {
	if lineage == (directory.ID{}) {
		return view.ClusterID.String()
	}
	return lineage.String()
}

// PublicKeys returns the public signing keys, present and past, once for each history that has led to the present one.
// Compromised ones have a list of their own, so that a program that does not know the difference refuses their
// signatures.
func (s *Service) PublicKeys() []byte {
	type key struct {
		ID        string    `json:"id"`
		History   string    `json:"history"`
		Algorithm string    `json:"algorithm"`
		Key       []byte    `json:"key"` // base64
		NotBefore time.Time `json:"not_before"`
	}
	view := s.cluster.Directory()
	lineages := append(slices.Clone(view.Lineage.Before), view.Lineage.ID)
	listOf := func(keys []keyring.PublicKey) (list []key) {
		for _, lineage := range lineages {
			history := historyName(view, lineage)
			for _, k := range keys {
				id := receiptkey.ID(k.Key, view.ClusterID.String(), history)
				list = append(list, key{id, history, k.Algorithm, k.Key, k.NotBefore})
			}
		}
		return list
	}
	return mustJSON(struct {
		History     string `json:"history"`
		Keys        []key  `json:"keys"`
		Compromised []key  `json:"compromised,omitempty"`
	}{historyName(view, view.Lineage.ID), listOf(s.keys.PublicKeys()), listOf(s.keys.CompromisedKeys())})
}

// mustJSON marshals a value of this package, which cannot fail.
func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("subjects: marshal own type: " + err.Error())
	}
	return b
}
