package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
	"filippo.io/age/tag"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
)

// Holder is a person to whom a secret is sent: an X25519, post-quantum or tagged age recipient.
// The identity of a tagged one is on a hardware key, and encrypting to it runs no plugin.
type Holder struct{ to age.Recipient }

// ParseHolder reads "age1…". The error does not repeat the text.
func ParseHolder(text string) (Holder, error) {
	text = strings.TrimSpace(text)
	var to age.Recipient
	var err error
	switch {
	case strings.HasPrefix(text, "AGE-SECRET-KEY-"):
		return Holder{}, errors.New("it is an age identity, which is secret: " +
			"give its public half, age1…, and make a new identity")
	case strings.HasPrefix(text, "age1pq1"):
		to, err = age.ParseHybridRecipient(text)
	case strings.HasPrefix(text, "age1tag1") || strings.HasPrefix(text, "age1tagpq1"):
		to, err = tag.ParseRecipient(text)
	case strings.HasPrefix(text, "age1") && strings.Count(text, "1") > 1 && len(text) != x25519Letters:
		return Holder{}, errors.New("it is a recipient of an age plugin, which this version can't encrypt to: " +
			"give an ordinary age1… recipient, or the age1tag1… recipient of the hardware key")
	default:
		to, err = age.ParseX25519Recipient(text)
	}
	if err != nil {
		return Holder{}, errors.New("it is not an age recipient: want age1…, as age-keygen prints it")
	}
	return Holder{to}, nil
}

// x25519Letters is the length of an ordinary recipient's text.
const x25519Letters = 62

// Deliver returns secret as an age file that only h can decrypt.
func Deliver(h Holder, secret *securemem.Secret) ([]byte, error) {
	var out bytes.Buffer
	out.Grow(1<<12 + secret.Len()) // so that the buffer does not grow inside securemem.Do
	var err error
	secret.Use(func(b []byte) {
		w, fault := age.Encrypt(&out, h.to)
		if fault != nil {
			err = fault
			return
		}
		if _, err = w.Write(b); err == nil {
			err = w.Close()
		}
	})
	collector.Run()
	if err != nil {
		return nil, fmt.Errorf("encrypt to holder: %w", err)
	}
	return out.Bytes(), nil
}
