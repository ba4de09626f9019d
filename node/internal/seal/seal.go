package seal

import (
	"context"
	"errors"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
	"cloakroom/node/folder"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/self"
	"cloakroom/securemem/keyring"
)

// SealerConfig configures a Sealer.
type SealerConfig struct {
	Node    *self.Node
	Keys    *keys.Manager
	Members *membership.List
	Book    *membership.AddressBook
	// Inherited is the result of [Sealer.Encode] in the process before this one, or nil.
	Inherited []byte
	// Stop is called once, for the first new order. It must end the node's service before it returns, and wipe the keys soon after
	// the context answered has ended, which means that the sender of the order has its reply.
	Stop func(answered context.Context)
}

// Sealer holds this node's seal epoch and order.
type Sealer struct {
	cfg    SealerConfig
	node   *self.Node
	saving sync.Mutex // held while seal.json is written; lock it before mu

	mu       sync.Mutex
	state    state
	stopping bool              // SealerConfig.Stop was called
	others   map[string]answer // the outcome of the latest call to each other node, by name
}

// answer is the outcome of a call to another node.
type answer struct {
	sysapi.SealedNode
	asked time.Duration // uptime
}

// NewSealer returns a Sealer, and reads seal.json. An unreadable file counts as an order to seal.
func NewSealer(cfg SealerConfig) *Sealer {
	s := &Sealer{cfg: cfg, node: cfg.Node, others: map[string]answer{}}
	if s.node.Folder == nil {
		return s
	}
	data, err := s.node.Folder.Seal()
	if err == nil {
		s.state, err = decode(data)
		s.state.Stored = true
	}
	if err != nil && !errors.Is(err, folder.ErrMissing) {
		s.node.Logger.Error("seal.json cannot be read, so this node does not unseal itself", "error", err)
		s.state = state{Epoch: 1, Order: &order{}, Stored: true}
	}
	if before, err := decode(cfg.Inherited); err == nil && before.Epoch > s.state.Epoch {
		s.state = state{Epoch: before.Epoch, Order: before.Order}
	}
	return s
}

func (s *Sealer) current() state {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Encode returns the epoch and the order, which are not secret.
func (s *Sealer) Encode() []byte { return s.current().encode() }

// Epoch returns the highest seal epoch that this node knows. ordered says that it belongs to an order that is
// in force. The node then neither gives keys nor uses shares of its own.
func (s *Sealer) Epoch() (epoch uint64, ordered bool) {
	now := s.current()
	return now.Epoch, now.Order != nil
}

// Status returns the order that is in force and the latest answer of each node, or nil without an order.
func (s *Sealer) Status() *sysapi.Seal {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state.Order == nil {
		return nil
	}
	nodes := []sysapi.SealedNode{{Name: s.node.Name, Sealed: true, Stored: s.state.Stored}}
	for _, n := range s.otherMembers() {
		result := sysapi.SealedNode{Name: n.Name, Reason: sysapi.NotReached}
		if latest, ok := s.others[n.Name]; ok {
			result = latest.SealedNode
			result.AgeMillis = (s.node.Uptime() - latest.asked).Milliseconds() + 1
		}
		nodes = append(nodes, result)
	}
	return &sysapi.Seal{At: time.UnixMilli(s.state.Order.At).UTC(), Nodes: nodes}
}

// maxEpochLead bounds how far Seal raises an order's epoch to exceed another node's unsigned one: a century in milliseconds.
const maxEpochLead = 100 * 365 * 24 * 3600 * 1000

// Seal seals this node and all that it reaches, in the name of a principal. The node wipes its keys when ctx
// ends, so the caller can still answer.
func (s *Sealer) Seal(ctx context.Context, principal string) (*sysapi.Seal, error) {
	above, _ := s.Epoch()
	for range 2 { // try again with a higher epoch if an unseal at a node with a fast clock has left one above ours
		now := s.node.Now().UnixMilli()
		next := state{Epoch: max(above+1, uint64(max(now, 0))), Order: &order{At: now, By: principal, Node: s.node.Name}}
		if err := s.cfg.Keys.Use(func(ring *keyring.Keyring) error { return next.sign(s.node.ClusterID, ring) }); err != nil {
			return nil, err
		}
		await := s.obey(ctx, next)
		above = s.exchange(context.WithoutCancel(ctx), firstExchangeTimeout) // also if the caller hangs up
		await()
		if above < next.Epoch || above-next.Epoch > maxEpochLead {
			break
		}
	}
	return s.Status(), nil
}

// Serve takes another node's order if it is new, and answers with this node's state.
func (s *Sealer) Serve(ctx context.Context, _ cluster.Peer, body []byte) ([]byte, error) {
	shown, err := decode(body)
	if err == nil {
		err = s.take(ctx, shown)
	}
	if err != nil {
		return nil, err
	}
	return s.Encode(), nil
}

// take obeys the order in shown, if it has one and that is new.
func (s *Sealer) take(answered context.Context, shown state) error {
	if epoch, _ := s.Epoch(); shown.Order == nil || shown.Epoch <= epoch {
		return nil
	}
	if s.node.Folder == nil || !shown.signedBy(s.node.ClusterID, s.node.Folder.Node().CA) {
		return cloakroom.ErrDenied
	}
	s.obey(answered, shown)()
	return nil
}

// diskTimeout is how long a node waits for its disk before it goes on without it.
const diskTimeout = 500 * time.Millisecond

// obey puts an order in force, unless the node knows a higher epoch, and stops the node. await waits up to
// diskTimeout for seal.json and the audit log. Neither can hold the seal back.
func (s *Sealer) obey(answered context.Context, next state) (await func()) {
	s.mu.Lock()
	news, first := next.Epoch > s.state.Epoch, !s.stopping
	if news {
		s.state, s.stopping = state{Epoch: next.Epoch, Order: next.Order}, true
	}
	s.mu.Unlock()
	await = inBackground(s.save, func() {
		if !news {
			return
		}
		entry := s.node.OwnEntry("seal", next.Order.Node, "ok")
		entry.Principal = next.Order.By
		if !s.node.Audit.Note(entry) {
			s.node.Logger.Error("the seal cannot be written to the audit log")
		}
	}, func() {
		if news {
			s.node.Logger.Warn("the cluster is sealed by order: this node wipes its keys", "by", next.Order.By, "at_node", next.Order.Node)
		}
	})
	if news && first {
		s.cfg.Stop(answered)
	}
	return await
}

// inBackground starts the jobs. await returns when they have ended, or diskTimeout after their start.
func inBackground(jobs ...func()) (await func()) {
	ctx, cancel := context.WithTimeout(context.Background(), diskTimeout)
	var running sync.WaitGroup
	for _, job := range jobs {
		running.Go(job) // ends when the disk answers
	}
	go func() { // ends with the jobs
		running.Wait()
		cancel()
	}()
	return func() { <-ctx.Done() }
}

// save writes the current state to seal.json, unless it is there.
func (s *Sealer) save() {
	s.saving.Lock()
	defer s.saving.Unlock()
	now := s.current()
	if now.Stored {
		return
	}
	if err := s.node.Folder.SaveSeal(now.encode()); err != nil {
		s.node.Logger.Error("the state of the seal cannot be stored", "error", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Stored = s.state == now
}

// ErrOrdered refuses keys that were decrypted before the current order to seal.
var ErrOrdered = errors.New("the cluster was sealed by order: custodians unseal one of its nodes with shares")

// Lift decides whether the node may use the keys that it has just got, and ends the order if so. epoch is that of
// the node that gave them, or 0. byPeople says that custodians gave all the shares.
func (s *Sealer) Lift(epoch uint64, byPeople bool) error {
	s.mu.Lock()
	if byPeople { // their unseal also ends the earlier orders that this node has not seen
		epoch = max(s.state.Epoch, uint64(max(s.node.Now().UnixMilli(), 0)))
	}
	refused := s.stopping || s.state.Order != nil && epoch < s.state.Epoch
	changed := !refused && (s.state.Order != nil || epoch > s.state.Epoch)
	if changed {
		s.state = state{Epoch: epoch}
		clear(s.others)
	}
	s.mu.Unlock()
	if refused {
		return ErrOrdered
	}
	if changed {
		s.save()
	}
	return nil
}
