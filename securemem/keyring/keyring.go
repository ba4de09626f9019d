package keyring

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/internal/wait"
	"cloakroom/securemem"
)

// Config configures [New], [Decode] and [OpenFile].
type Config struct {
	// Memory holds the keys. Close the keyring before it.
	Memory *securemem.Memory
	// Cluster is the id of the cluster, the salt of every derivation.
	Cluster [16]byte
	// Rand is the source of keys and nonces; nil means crypto/rand.
	Rand io.Reader
	// Now gives the creation time of keys; nil means time.Now.
	Now func() time.Time
	// NextSealingNumber returns a number that is never given out again in this cluster. It is called
	// for the first message, after every 2^31 messages, and after a rotation. Calls of [Keyring.Sealing]
	// wait for it, so it must not call Sealing. Decryption continues meanwhile.
	NextSealingNumber func() (cloakroom.SealingNumber, error)

	// maxMessages and maxOpenings are limits that tests lower.
	maxMessages uint64
	maxOpenings int
}

const (
	// maxMessages is how many messages one subkey encrypts. The chance that two random 96-bit
	// nonces are equal is then below 2^-35.
	maxMessages = 1 << 31
	// maxOpenings bounds the subkeys that are cached for decryption. A cluster uses only a few
	// at a time. 256 keys take up to 288 KiB of key memory.
	maxOpenings = 256
	// maxTokenCiphers bounds the token ciphers: a schema's fields, the subject
	// record and the references.
	maxTokenCiphers = cloakroom.MaxFields + 2
)

// ErrUnknownKey is returned for a message that is encrypted under a key that this keyring lacks.
var ErrUnknownKey = fmt.Errorf("not in the keyring: %w", cloakroom.ErrNoKey)

// ErrClosed is returned by calls on a closed keyring.
var ErrClosed = errors.New("keyring is closed")

// Keyring holds the keys of one cluster.
type Keyring struct {
	cfg Config

	ring     atomic.Pointer[ring]             // the current version
	slot     *securemem.Block                 // slot cipher, built up front
	tokens   atomic.Pointer[ciphers]          // token ciphers built so far
	openings atomic.Pointer[keyCache]         // subkeys cached for decryption
	subkey   atomic.Pointer[subkey]           // the current key for encryption; nil at first
	entries  atomic.Pointer[directoryCiphers] // ciphers of the directory's log
	request  *mac                             // MAC under the newest request key
	creds    *mac                             // MAC under the newest credential key
	source   *mac                             // MAC under the source key, built up front
	member   *mac                             // MAC under the member key, built up front
	pepper   *mac                             // MAC under the pepper of slow fields, built up front
	logs     *mac                             // MAC under the log key, built up front
	grants   *securemem.AEAD                  // encrypts browser grants, built up front
	grantIDs *securemem.Block                 // hashes the subjects of browser grants, built up front

	// numberMu is held while a subkey number is fetched. That can be slow, so it is not done under
	// mu, which decryption may need. Lock numberMu before mu.
	numberMu wait.Mutex

	// mu is held while any field above is replaced. Encryption and decryption do not take it
	// if their cipher is cached.
	mu      sync.Mutex
	closed  bool
	retired ring // data keys that wait for WipeRetired
}

// withDefaults returns cfg with its defaults filled in, and an error that lists every invalid field.
func (cfg Config) withDefaults() (Config, error) {
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.maxMessages == 0 {
		cfg.maxMessages = maxMessages
	}
	if cfg.maxOpenings == 0 {
		cfg.maxOpenings = maxOpenings
	}
	var faults []error
	if cfg.Memory == nil {
		faults = append(faults, errors.New("no memory given"))
	}
	if cfg.Cluster == [16]byte{} {
		faults = append(faults, errors.New("no cluster id given"))
	}
	if cfg.NextSealingNumber == nil {
		faults = append(faults, errors.New("no source of subkey numbers given"))
	}
	return cfg, errors.Join(faults...)
}

// New makes the keys of a new cluster, version 1 of its keyring.
func New(cfg Config) (*Keyring, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("new keyring: %w", err)
	}
	r := &ring{version: 1}
	for _, p := range purposes() {
		number := uint32(1)
		if p == indexKey {
			number = 0 // there is only ever one
		}
		if err := r.addNew(cfg, p, number); err != nil {
			r.destroy()
			return nil, fmt.Errorf("new keyring: %w", err)
		}
	}
	return newKeyring(cfg, r)
}

// newKeyring builds a keyring and its permanent ciphers from r. It takes ownership of r, and
// destroys it on an error.
func newKeyring(cfg Config, r *ring) (*Keyring, error) {
	k := &Keyring{cfg: cfg}
	k.tokens.Store(&ciphers{})
	k.openings.Store(&keyCache{})
	k.entries.Store(&directoryCiphers{})
	err := k.build(r)
	collector.Soon()
	if err != nil {
		r.destroy()
		k.destroyCiphers()
		return nil, fmt.Errorf("start keyring: %w", err)
	}
	k.ring.Store(r)
	return k, nil
}

// build completes r, and builds the ciphers and MACs that exist from the start.
func (k *Keyring) build(r *ring) (err error) {
	if err = r.finish(k.cfg); err != nil {
		return err
	}
	r.computePublicKeys()
	index := r.newest(indexKey).secret
	request := r.newest(requestKey).secret
	if k.slot, err = deriveCipher(k, index, "slot", k.cfg.Memory.NewBlock); err != nil {
		return err
	}
	makeMAC := func(key []byte) (*mac, error) { return buildMAC(k.cfg.Memory, key) }
	if k.source, err = deriveCipher(k, index, "source", makeMAC); err != nil {
		return err
	}
	if k.pepper, err = deriveCipher(k, index, "pepper", makeMAC); err != nil {
		return err
	}
	if k.member, err = deriveCipher(k, r.parent().secret, "member", makeMAC); err != nil {
		return err
	}
	if k.logs, err = deriveCipher(k, r.parent().secret, "log", makeMAC); err != nil {
		return err
	}
	if k.grants, err = deriveCipher(k, request, "browser-grant", k.cfg.Memory.NewXAEAD); err != nil {
		return err
	}
	if k.grantIDs, err = deriveCipher(k, request, "browser-grant-ids", k.cfg.Memory.NewBlock); err != nil {
		return err
	}
	// These two MACs use their stored keys directly.
	if k.request, err = newMAC(k.cfg.Memory, request); err != nil {
		return err
	}
	k.creds, err = newMAC(k.cfg.Memory, r.newest(credentialKey).secret)
	return err
}

// Version returns the number of the current version, counted from 1.
func (k *Keyring) Version() uint64 { return k.ring.Load().version }

// Hash returns the SHA-256 of the current version's blob, which includes the hash of the previous
// version. The directory commits it. It reveals nothing about the keys, which have 256 random bits each.
func (k *Keyring) Hash() [32]byte { return k.ring.Load().hash }

// Close wipes all keys and the ciphers built from them. The caller makes sure that neither is
// still in use. A second call does nothing.
func (k *Keyring) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return
	}
	k.closed = true
	k.subkey.Store(nil)
	k.destroyCiphers()
	k.ring.Load().destroy()
	k.retired.destroy()
	k.retired.entries = nil
	collector.Soon()
}

func (k *Keyring) destroyCiphers() {
	for _, b := range *k.tokens.Swap(&ciphers{}) {
		b.Destroy()
	}
	for _, o := range *k.openings.Swap(&keyCache{}) {
		o.aead.Destroy()
	}
	for _, a := range *k.entries.Swap(&directoryCiphers{}) {
		a.Destroy()
	}
	if k.slot != nil {
		k.slot.Destroy()
	}
	if k.grants != nil {
		k.grants.Destroy()
	}
	if k.grantIDs != nil {
		k.grantIDs.Destroy()
	}
	k.request.destroy()
	k.creds.destroy()
	k.source.destroy()
	k.pepper.destroy()
	k.member.destroy()
	k.logs.destroy()
}

const concealed = "[secret]"

// Format writes "[secret]" for every verb, so that no way of printing a
// keyring shows anything of it.
func (*Keyring) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, concealed) }

// LogValue returns "[secret]".
func (*Keyring) LogValue() slog.Value { return slog.StringValue(concealed) }

// MarshalText returns "[secret]"; JSON uses it as well.
func (*Keyring) MarshalText() ([]byte, error) { return []byte(concealed), nil }
