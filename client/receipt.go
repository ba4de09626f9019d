package client

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"reflect"
	"time"

	"cloakroom/internal/receiptkey"
)

// Receipt is what a verified receipt states.
type Receipt struct {
	Cluster string `json:"cluster"`
	// History names the history of the cluster that signed the receipt. Each restore and each recovery begins a new one.
	// Receipts of 0.12.0 and older have none.
	History        string    `json:"history,omitempty"`
	ID             string    `json:"id"`
	Erased         time.Time `json:"erased"`
	Statement      string    `json:"statement"`
	Fields         []string  `json:"fields,omitempty"` // none: the whole person
	BlockedSources int       `json:"blocked_sources,omitempty"`
	// RetiredNotErased names the retired fields that had the name of an erased field, but that the grant does not cover.
	// They may still have values.
	RetiredNotErased []string `json:"retired_not_erased,omitempty"`
	// Unknown means that the cluster did not know the id, after a loss or a restore. The person may still have another pseudonym.
	Unknown bool `json:"unknown,omitempty"`
	// Backups is the statement of a [Client.FilesReceipt] about backups with a maximum age, if the cluster knows of
	// any. BackupsUntil, if set, is the time by which the backups that may contain the person are due to be deleted.
	Backups      string    `json:"backups,omitempty"`
	BackupsUntil time.Time `json:"backups_until,omitzero"`
	// Compromised says that the signing key was stolen later. The thief can sign such a receipt too, with any date.
	Compromised bool `json:"-"`
	// EarlierHistory says that the cluster whose keys verified the receipt was restored or recovered from History.
	// If the erasure came after the backup, that cluster serves the person again.
	EarlierHistory bool `json:"-"`
}

// receiptContexts maps each kind of statement in a receipt to the prefix of the message that is signed for it.
var receiptContexts = map[string]string{
	"no longer served":                   "cloakroom/v1/erasure-receipt\x00",
	"fields no longer served":            "cloakroom/v1/fields-receipt\x00",
	"gone from the files of the cluster": "cloakroom/v1/files-receipt\x00",
}

// ReceiptKeys are a cluster's public signing keys, by id. The id of a compromised key has the prefix "compromised:".
// A key of an earlier history has a second entry, with the prefix "earlier:".
type ReceiptKeys map[string]ed25519.PublicKey

const (
	compromisedPrefix = "compromised:"
	earlierPrefix     = "earlier:"
)

// ParseReceiptKeys parses the document that [Client.Keys] returns.
func ParseReceiptKeys(document []byte) (ReceiptKeys, error) {
	var list struct {
		History           string
		Keys, Compromised []struct {
			ID      string `json:"id"`
			History string `json:"history"`
			Key     []byte `json:"key"`
		}
	}
	if json.Unmarshal(document, &list) != nil || len(list.Keys) == 0 {
		return nil, errors.New("not a list of signing keys")
	}
	keys := make(ReceiptKeys)
	for _, k := range list.Keys {
		keys[k.ID] = k.Key
		if k.History != list.History {
			keys[earlierPrefix+k.ID] = k.Key
		}
	}
	for _, k := range list.Compromised {
		keys[compromisedPrefix+k.ID] = k.Key
	}
	return keys, nil
}

// Verify checks a receipt of any kind without a server, and returns what it states. It fails for the receipt of
// a restored copy, unless the keys come from that copy. Check [Receipt.Compromised] and [Receipt.EarlierHistory] too.
func (keys ReceiptKeys) Verify(receipt []byte) (Receipt, error) {
	var outer struct {
		Signed    []byte `json:"signed"`
		Signature []byte `json:"signature"`
		Key       string `json:"key"`
	}
	var stated Receipt
	var shown, signed map[string]any
	if json.Unmarshal(receipt, &outer) != nil || json.Unmarshal(receipt, &shown) != nil ||
		json.Unmarshal(outer.Signed, &stated) != nil || json.Unmarshal(outer.Signed, &signed) != nil {
		return Receipt{}, errors.New("not a receipt")
	}
	// PowerShell reformats timestamps, so compare the time rather than its text.
	if readable, ok := shown["receipt"].(map[string]any); ok {
		text, _ := readable["erased"].(string)
		if moment, err := time.Parse(time.RFC3339, text); err == nil && moment.Equal(stated.Erased) {
			readable["erased"] = signed["erased"]
		}
	}
	key, compromised := keys[compromisedPrefix+outer.Key]
	if !compromised {
		key = keys[outer.Key]
	}
	stated.Compromised = compromised
	stated.EarlierHistory = stated.History != "" && keys[earlierPrefix+outer.Key] != nil
	// The id is not signed, so it counts only if it fits the history that is.
	listed := len(key) == ed25519.PublicKeySize && outer.Key == receiptkey.ID(key, stated.Cluster, stated.History)
	restored := stated.History != "" && stated.History != stated.Cluster
	context, known := receiptContexts[stated.Statement]
	switch {
	case !listed && restored:
		return Receipt{}, errors.New("signed in another history than that of these keys, such as a rehearsal's; " +
			"if the real cluster was restored or recovered, fetch its keys again")
	case !listed:
		return Receipt{}, errors.New("signed with a key that is not among the given ones")
	case !known:
		return Receipt{}, errors.New("its statement is unknown to this program")
	case !ed25519.Verify(key, append([]byte(context), outer.Signed...), outer.Signature):
		return Receipt{}, errors.New("the signature is wrong")
	case !reflect.DeepEqual(shown["receipt"], any(signed)):
		return Receipt{}, errors.New("the readable part differs from what was signed")
	}
	return stated, nil
}
