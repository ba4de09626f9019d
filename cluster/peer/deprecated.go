package peer

import "context"

// Deprecated: Use [AnonymousClient].
type Knock = AnonymousClient

// Deprecated: Use [Port.GoAway].
func (p *Port) Farewell(ctx context.Context) { p.GoAway(ctx) }

// Deprecated: Use [Port.AnnounceLineage].
func (p *Port) Herald(ctx context.Context, addr string) { p.AnnounceLineage(ctx, addr) }

// Deprecated: Use [AnonymousCaller].
type Stranger = AnonymousCaller

// Deprecated: Use [MaxAnonymousMessage].
const MaxKnock = MaxAnonymousMessage
