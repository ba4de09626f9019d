package securemem

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"unsafe"

	"cloakroom"
)

// The purposes of the regions that every Memory has.
const (
	purposeKeys  = "keys"
	purposePool  = "pool"
	purposeArena = "arena"
)

// Memory is the process's guarded memory. It is safe for concurrent use.
type Memory struct {
	mode     LockMode
	backend  string
	lockable int64 // bytes the process could lock when Open was called; MaxInt64: no limit
	fallback error // see plan
	logger   *slog.Logger

	keys  *keyHeap
	pool  *Pool
	arena *Arena

	mu        sync.Mutex
	regions   map[*region]struct{}
	plain     map[unsafe.Pointer]*region // the regions of MapPlain, by address
	hardening []Check
	closed    bool
}

// Open maps the key region and the pool, tests the ciphers in the key region, and prepares the arena.
// It checks RLIMIT_MEMLOCK before it locks anything.
//
// Under [LockRequired] it fails unless all memory can be locked. Under [LockAuto] it fails only if
// keys and buffers cannot be locked. The error gives the limit, the amount needed, and how to raise the limit.
func Open(cfg Config) (*Memory, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("open guarded memory: %w", err)
	}
	p, err := makePlan(cfg)
	if err != nil {
		return nil, fmt.Errorf("open guarded memory: %w", withAlternative(err))
	}
	m, err := openPlanned(cfg, p)
	if errors.Is(err, errSecretTaken) && cfg.Backend == "" && cfg.Lock == LockAuto {
		p.backend = BackendMemguard
		p.small = memguardPages
		p.fallback = errSecretTaken
		return openPlanned(cfg, p)
	}
	if errors.Is(err, errSecretTaken) && cfg.Lock == LockRequired {
		err = fmt.Errorf("%w; memory.lock: required demands such pages, and auto does not", err)
	}
	return m, err
}

// openPlanned opens a Memory according to p.
func openPlanned(cfg Config, p plan) (*Memory, error) {
	m := &Memory{
		mode: cfg.Lock, backend: p.backend, lockable: p.lockable, fallback: p.fallback, logger: cfg.Logger,
		regions: make(map[*region]struct{}), plain: make(map[unsafe.Pointer]*region),
	}
	if err := m.mapAll(cfg, p); err != nil {
		return nil, fmt.Errorf("open guarded memory: %w", errors.Join(err, m.Close()))
	}
	m.logLimitations(p)
	return m, nil
}

// mapAll maps the regions of p and tests the ciphers.
func (m *Memory) mapAll(cfg Config, p plan) error {
	keys, err := m.mapRegion(purposeKeys, p.keyBytes, 1<<12, p.small)
	if err != nil {
		return err
	}
	m.keys = newKeyHeap(keys.mem.bytes())
	if err := m.testCiphers(); err != nil {
		return err
	}
	pool, err := m.mapRegion(purposePool, p.poolBytes, 1<<12, p.small)
	if err != nil {
		return err
	}
	m.pool = newPool(pool.mem.bytes())
	pool.wiped = true // each buffer is wiped by Release, or by Pool.close
	m.arena, err = newArena(m, cfg.Limit, p.arena)
	return err
}

// logLimitations logs each protection or capacity that this Memory lacks.
func (m *Memory) logLimitations(p plan) {
	for _, w := range m.Warnings() {
		m.logger.Warn(w.Text, "action", w.Action)
	}
	if _, pool := keyAndPoolSizes(p.lockable); p.poolBytes < pool && m.mode != LockOff {
		m.logger.Info("request buffers are small: this kernel holds memfd_secret to RLIMIT_MEMLOCK, "+
			"with CAP_IPC_LOCK too; raise it for larger batches", "bytes", p.poolBytes)
	}
	switch {
	case m.mode == LockOff:
		m.logger.Warn("memory is not locked: memory.lock is off")
	case !m.arena.locked(): // as [LockAuto] allows
		m.logger.Info("encrypted records are locked only as far as RLIMIT_MEMLOCK allows: the status says how many",
			"backend", m.backend, "lockable", m.lockable, "limit", m.arena.limit)
	}
}

// mapRegion maps a region and adds it to m.regions.
func (m *Memory) mapRegion(purpose string, n, align int, prot protection) (*region, error) {
	reg, err := recordLocks.mapRegion(purpose, n, align, prot)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, errors.Join(errClosed, reg.close())
	}
	m.regions[reg] = struct{}{}
	return reg, nil
}

// unmapRegion wipes and unmaps a region that mapRegion returned.
func (m *Memory) unmapRegion(reg *region) error {
	m.mu.Lock()
	_, known := m.regions[reg]
	delete(m.regions, reg)
	m.mu.Unlock()
	if !known {
		return nil
	}
	return reg.close()
}

// MapPlain maps n zeroed bytes for ciphertext, outside the Go heap. They are never locked, but are
// kept out of core dumps and child processes. purpose labels them in [Status].
func (m *Memory) MapPlain(purpose string, n int) ([]byte, error) {
	if n <= 0 || n > math.MaxInt32 {
		return nil, fmt.Errorf("map plain memory: %d bytes: want 1 to %d", n, math.MaxInt32)
	}
	const page = 1 << 16 // a multiple of every page size in use
	reg, err := m.mapRegion(purpose, (n+page-1)&^(page-1), page, plainPages)
	if err != nil {
		return nil, fmt.Errorf("map plain memory: %w", errors.Join(cloakroom.ErrMemoryFull, err))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.plain[reg.mem.at] = reg
	return reg.mem.bytes()[:n:n], nil
}

// UnmapPlain wipes and unmaps a slice that [Memory.MapPlain] returned. It panics unless b starts
// where such a slice starts.
func (m *Memory) UnmapPlain(b []byte) {
	at := unsafe.Pointer(unsafe.SliceData(b))
	m.mu.Lock()
	reg := m.plain[at]
	delete(m.plain, at)
	closed := m.closed
	m.mu.Unlock()
	if reg == nil && !closed {
		panic("securemem: UnmapPlain of memory that MapPlain did not give")
	}
	if reg != nil {
		_ = m.unmapRegion(reg)
	}
}

var errClosed = errors.New("guarded memory is closed")

// Close wipes and unmaps all memory. Afterwards any use of memory from m faults, but Destroy
// methods may still be called. A second Close does nothing.
func (m *Memory) Close() error {
	m.mu.Lock()
	regions := m.regions
	m.regions = map[*region]struct{}{}
	m.plain = map[unsafe.Pointer]*region{}
	m.closed = true
	m.mu.Unlock()
	if m.keys != nil {
		m.keys.close()
	}
	if m.pool != nil {
		m.pool.close()
	}
	if m.arena != nil {
		m.arena.close()
	}
	var faults []error
	for reg := range regions {
		faults = append(faults, reg.close())
	}
	return errors.Join(faults...)
}

// Pool returns the pool of request and reply buffers.
func (m *Memory) Pool() *Pool { return m.pool }

// Arena returns the arena of the encrypted records.
func (m *Memory) Arena() *Arena { return m.arena }
