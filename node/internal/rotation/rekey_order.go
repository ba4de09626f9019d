package rotation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/seal"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// CheckRekey returns order in its normal form, with the default threshold. It applies the rules of `node init`.
func CheckRekey(order sysapi.RekeyOrder, view *directory.View) (sysapi.RekeyOrder, error) {
	refuse := func(format string, args ...any) (sysapi.RekeyOrder, error) {
		return order, cloakroom.Because(cloakroom.ErrMalformed, fmt.Sprintf(format, args...))
	}
	n, least := len(order.Custodians), 2
	if view.Settings.SinglePerson {
		least = 1
	}
	if order.Threshold == 0 {
		order.Threshold = n/2 + 1
	}
	switch {
	case n < least || n > recovery.MaxShares:
		return refuse("%d custodians: want %d to %d", n, least, recovery.MaxShares)
	case order.Threshold < least || order.Threshold > n:
		return refuse("a threshold of %d for %d shares: want %d to %d", order.Threshold, n, least, n)
	}
	order.Custodians = slices.Clone(order.Custodians)
	for i, text := range order.Custodians {
		order.Custodians[i] = strings.TrimSpace(text)
		if _, err := recovery.ParseHolder(text); err != nil {
			return refuse("custodian %d: %v", i+1, err)
		}
		if first := slices.Index(order.Custodians, order.Custodians[i]); first < i && least > 1 {
			return refuse("custodians %d and %d are one: one person would hold two shares", first+1, i+1)
		}
	}
	order.Revoke = slices.Compact(slices.Sorted(slices.Values(order.Revoke)))
	for _, name := range order.Revoke {
		if p := view.PrincipalNamed(name); p == nil || !slices.Contains(p.Grant.Actions, actions.Custody) {
			return refuse("a principal to revoke is no custodian: `cloakroom principals list` shows their names")
		}
	}
	return order, nil
}

// MakeRekey generates the shares of a [sysapi.RekeyOrder] that has passed [CheckRekey]. It returns them only encrypted
// to their custodians.
func MakeRekey(memory *securemem.Memory, cluster directory.ID, order sysapi.RekeyOrder) (*directory.Rekey, error) {
	public, shares, err := recovery.Make(memory, cluster, order.Threshold, len(order.Custodians))
	if err != nil {
		return nil, err
	}
	defer func() {
		for _, share := range shares {
			share.Destroy()
		}
	}()
	made := &directory.Rekey{Fingerprint: public.Fingerprint(), Revoke: order.Revoke}
	made.Recovery = *seal.DirectoryRecovery(public)
	for i, share := range shares {
		holder, err := recovery.ParseHolder(order.Custodians[i])
		if err != nil {
			return nil, err
		}
		file, err := recovery.Deliver(holder, share)
		if err != nil {
			return nil, err
		}
		made.Deliveries = append(made.Deliveries, file)
	}
	return made, nil
}

// ShareSets describes the shares in force, and the new ones that wait for their custodians. Each may be nil.
func ShareSets(view *directory.View) (current, pending *sysapi.ShareSet) {
	if view.Recovery != nil {
		current = setOf(view.Recovery)
		if at := view.Keys.Rekeyed; at != 0 {
			current.Since = time.Unix(at, 0).UTC()
		}
	}
	if rekey := view.Keys.Rekey; rekey != nil {
		pending = setOf(&rekey.Recovery)
		for number := 1; number <= pending.Count; number++ {
			if !slices.Contains(rekey.Confirmed, number) {
				pending.Unconfirmed = append(pending.Unconfirmed, number)
			}
		}
	}
	return current, pending
}

func setOf(r *directory.Recovery) *sysapi.ShareSet {
	return &sysapi.ShareSet{Fingerprint: r.Fingerprint(), Threshold: r.Threshold, Count: len(r.Shares)}
}
