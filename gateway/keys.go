package gateway

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"cloakroom/internal/wholefile"
)

// keyFile is the content of keys.json.
type keyFile struct {
	Format int    `json:"format"` // 1
	Keys   []*key `json:"keys"`   // oldest first
}

// key is one generation of keys. It replaces the one before it at From.
type key struct {
	From    time.Time       `json:"from"`
	Secret  []byte          `json:"secret"`  // 32 bytes, from which the key of each use is derived
	Signing jose.JSONWebKey `json:"signing"` // RSA, for ID tokens; its id names the generation
	// Budget is the budgetSecret of the key before it, so that a rotation gives nobody a new budget. 0.11.0 drops it.
	Budget []byte `json:"budget,omitempty"`
}

// budgetSecret returns the secret that makes and encrypts budget keys.
func (k *key) budgetSecret() []byte {
	if len(k.Budget) > 0 {
		return k.Budget
	}
	return k.derive(useBudget)
}

// KeysPath returns the path of the file with the keys.
func (c *Config) KeysPath() string { return filepath.Join(c.Data, "keys.json") }

// AddKey adds a key that replaces the present one at from, and makes the file if there is none.
// With revoke, all earlier keys end at once.
func (c *Config) AddKey(from time.Time, revoke bool) error {
	var kept []*key
	if keys, err := readKeys(c.KeysPath()); err == nil && !revoke {
		kept = c.liveKeys(keys, time.Now())
	} else if !revoke && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return fmt.Errorf("generate key: %w", err)
	}
	k := &key{From: from.UTC(), Secret: make([]byte, 32), Signing: jose.JSONWebKey{Key: private, KeyID: rand.Text()[:8], Algorithm: string(jose.RS256), Use: "sig"}}
	rand.Read(k.Secret)
	if len(kept) > 0 {
		k.Budget = kept[0].budgetSecret()
	}
	text, err := json.Marshal(keyFile{1, append(kept, k)})
	if err != nil {
		return fmt.Errorf("encode keys: %w", err)
	}
	return wholefile.Replace(c.KeysPath(), 0o600, text)
}

func readKeys(path string) ([]*key, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read keys: %w", err)
	}
	var file keyFile
	ok := json.Unmarshal(text, &file) == nil && file.Format == 1 && len(file.Keys) > 0 // the error could quote a key
	for _, k := range file.Keys {
		if ok = ok && k != nil && len(k.Secret) == 32; ok {
			var private *rsa.PrivateKey
			private, ok = k.Signing.Key.(*rsa.PrivateKey)
			if ok {
				private.Precompute() // or each signature does that work again
			}
		}
	}
	if !ok {
		return nil, fmt.Errorf("read keys: %s is damaged, or of a later version", path)
	}
	return file.Keys, nil
}

// liveKeys leaves out the keys that were replaced so long ago that all their tokens have expired.
func (c *Config) liveKeys(keys []*key, now time.Time) []*key {
	for i := len(keys) - 1; i > 0; i-- {
		if now.Sub(keys[i].From) > max(c.sessionTTL, tokenTTL) {
			return keys[i:]
		}
	}
	return keys
}

// keyring encrypts and signs with the keys in keys.json, and reads the file again when it changes.
type keyring struct {
	cfg *Config
	now func() time.Time
	log *slog.Logger

	sessions [4096]atomic.Pointer[openedSession] // by the hash of the cookie

	mu   sync.Mutex
	file os.FileInfo // as it was last read
	keys []*key
}

// load reads the file if it has changed. After an error the earlier keys stay. r.mu is held.
func (r *keyring) load() error {
	file, err := os.Stat(r.cfg.KeysPath())
	if r.file != nil && (err != nil || os.SameFile(file, r.file) && file.ModTime().Equal(r.file.ModTime()) && file.Size() == r.file.Size()) {
		return nil
	}
	r.file = file
	keys, err := readKeys(r.cfg.KeysPath())
	if err == nil {
		r.keys = keys
	}
	return err
}

// live returns the keys that are accepted, and the one that is in use.
func (r *keyring) live() (keys []*key, current *key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.load(); err != nil {
		r.log.Error("the earlier keys stay in use", "error", err)
	}
	keys = r.cfg.liveKeys(r.keys, r.now())
	for _, k := range keys {
		if current == nil || !k.From.After(r.now()) {
			current = k
		}
	}
	return keys, current
}

// The uses of encrypted tokens. Each use has its own key, so that a token of one kind is never accepted as another.
const (
	useAttempt = "attempt"
	useCode    = "code"
	useAccess  = "access token"
	useSession = "session"
	useHint    = "provider hint"
	useLogout  = "logout"
	useBudget  = "budget key"
)

func (k *key) derive(use string) []byte {
	return must(hkdf.Key(sha256.New, k.Secret, nil, "cloakroom gateway 1 "+use, 32))
}

// encryption is not GCM, whose random nonces limit the number of messages per key. Any visitor can trigger an encryption.
const encryption = jose.A128CBC_HS256

// encrypt returns a JWT with the claims, which only gateways can read.
func (r *keyring) encrypt(use string, ttl time.Duration, claims any) string {
	_, k := r.live()
	encrypter := must(jose.NewEncrypter(encryption, jose.Recipient{Algorithm: jose.DIRECT, Key: k.derive(use), KeyID: k.Signing.KeyID}, nil))
	return must(jwt.Encrypted(encrypter).Claims(claims).Claims(jwt.Claims{Expiry: jwt.NewNumericDate(r.now().Add(ttl))}).Serialize())
}

// decrypt reports whether text is a token for that use that has not expired, and fills in its claims.
func (r *keyring) decrypt(use, text string, claims any) bool {
	k, expiry := r.open(use, text, claims)
	return k != nil && r.now().Before(expiry)
}

// open fills in the claims of a token for that use, and returns its key and its expiry. The key is nil for any other text.
func (r *keyring) open(use, text string, claims any) (_ *key, expiry time.Time) {
	token, err := jwt.ParseEncrypted(text, []jose.KeyAlgorithm{jose.DIRECT}, []jose.ContentEncryption{encryption})
	if err != nil {
		return nil, expiry
	}
	var standard jwt.Claims
	k := r.byID(token.Headers[0].KeyID)
	if k == nil || token.Claims(k.derive(use), claims, &standard) != nil {
		return nil, expiry
	}
	return k, standard.Expiry.Time()
}

// openedSession is a decrypted session cookie.
type openedSession struct {
	session
	cookie [sha256.Size]byte
	key    *key
	expiry time.Time
}

// decryptSession is decrypt for a session cookie. It remembers recent results, because decrypting took a tenth of a page's time.
// A remembered cookie still ends with its expiry and its key.
func (r *keyring) decryptSession(text string) (_ session, ok bool) {
	sum := sha256.Sum256([]byte(text))
	slot := &r.sessions[int(binary.BigEndian.Uint16(sum[:]))%len(r.sessions)]
	o := slot.Load()
	if o == nil || o.cookie != sum || r.byID(o.key.Signing.KeyID) != o.key {
		o = &openedSession{cookie: sum}
		o.key, o.expiry = r.open(useSession, text, &o.session)
		if o.key == nil {
			return session{}, false
		}
		slot.Store(o)
	}
	return o.session, r.now().Before(o.expiry)
}

// sign returns an ID token.
func (r *keyring) sign(claims map[string]any) string {
	_, k := r.live()
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: k.Signing}, new(jose.SignerOptions).WithType("JWT")))
	return must(jwt.Signed(signer).Claims(claims).Serialize())
}

// verify returns the claims of an ID token from sign, even of an expired one.
func (r *keyring) verify(text string) (claims jwt.Claims, ok bool) {
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		return claims, false
	}
	k := r.byID(token.Headers[0].KeyID)
	ok = k != nil && token.Claims(k.Signing.Public(), &claims) == nil && len(claims.Audience) == 1
	return claims, ok
}

func (r *keyring) byID(id string) *key {
	keys, _ := r.live()
	return find(keys, func(k *key) bool { return k.Signing.KeyID == id })
}

// must is for calls that fail only with a key that readKeys refuses.
func must[T any](value T, err error) T {
	if err != nil {
		panic("gateway: a valid key did not work")
	}
	return value
}
