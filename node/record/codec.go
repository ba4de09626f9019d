package record

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"cloakroom"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Config configures a [Codec].
type Config struct {
	// Keyring supplies the ciphers. Close the Codec before the keyring.
	Keyring *keyring.Keyring
	// Memory supplies the pads: the scratch buffers in which values are assembled for encryption.
	Memory *securemem.Memory
	// Cluster is the id of the cluster, the same as the keyring's.
	Cluster [16]byte
	// Rand is the source of nonces; nil means crypto/rand. Repeated nonces reveal the
	// encrypted values, so only tests set it.
	Rand io.Reader
	// Pads is how many values can be encrypted at the same time: 4 if 0, at most
	// 64. Each pad takes 1 KiB of key memory.
	Pads int
	// Logger may be nil.
	Logger *slog.Logger
}

// Codec encrypts and decrypts records and derives record tokens. It is safe for concurrent use.
type Codec struct {
	keys    *keyring.Keyring
	memory  *securemem.Memory
	logger  *slog.Logger
	cluster [16]byte
	rand    io.Reader
	pads    pads
	openers sync.Pool // pool of *Opener; they hold nothing secret
	blocks  sync.Pool // pool of *block
	buffers sync.Pool // pool of *blockBuffer
}

// New returns a Codec that uses the keys of cfg.Keyring.
func New(cfg Config) (*Codec, error) {
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	if cfg.Pads == 0 {
		cfg.Pads = 4
	}
	var faults []error
	if cfg.Keyring == nil {
		faults = append(faults, errors.New("no keyring given"))
	}
	if cfg.Memory == nil {
		faults = append(faults, errors.New("no memory given"))
	}
	if cfg.Cluster == [16]byte{} {
		faults = append(faults, errors.New("no cluster id given"))
	}
	if cfg.Pads < 1 || cfg.Pads > 64 {
		faults = append(faults, fmt.Errorf("%d pads: want 1 to 64", cfg.Pads))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, fmt.Errorf("new record codec: %w", err)
	}
	r := &Codec{keys: cfg.Keyring, memory: cfg.Memory, logger: cfg.Logger, cluster: cfg.Cluster, rand: cfg.Rand}
	r.blocks.New = func() any { return new(block) }
	r.buffers.New = func() any { return new(blockBuffer) }
	r.openers.New = func() any { return newOpener(r) }
	if err := r.pads.make(cfg.Memory, cfg.Pads); err != nil {
		return nil, fmt.Errorf("new record codec: %w", err)
	}
	return r, nil
}

// Close frees the pads. No other call may be running or follow.
func (r *Codec) Close() { r.pads.destroy() }

// additionalData is a buffer for the additional data of one record: header, cluster id, token and
// field number. The header varies in length and is right-aligned, so the other parts never move.
type additionalData [MaxHeaderBytes + recordADBytes]byte

func (a *additionalData) setCluster(id [16]byte) { copy(a[MaxHeaderBytes:], id[:]) }

func (a *additionalData) setField(f cloakroom.FieldNumber) {
	a[len(a)-2], a[len(a)-1] = byte(f>>8), byte(f)
}

// of fills in a record's header and token and returns the complete additional data.
func (a *additionalData) of(header []byte, tok *cloakroom.RecordToken) []byte {
	*(*cloakroom.RecordToken)(a[MaxHeaderBytes+16:]) = *tok
	return a[MaxHeaderBytes-copy(a[MaxHeaderBytes-len(header):], header):]
}
