package admin

import (
	"context"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

func handlePrincipals(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.PrincipalsList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.PrincipalList, error) {
		list, err := service().Principals(ctx)
		return sysapi.PrincipalList{Principals: list}, err
	})
	operator.Handle(mux, sysapi.RequestsList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.RequestList, error) {
		list, err := service().Requests(ctx)
		return sysapi.RequestList{Requests: list}, err
	})
	operator.Handle(mux, sysapi.PrincipalsCreate, func(ctx context.Context, call *operator.Call, req sysapi.Grant) (sysapi.Asked, error) {
		if !cloakroom.ValidName(req.Name) {
			return sysapi.Asked{}, errName
		}
		call.Target = req.Name
		asked, err := service().Ask(ctx, call.Caller, req)
		call.NoteValue(req.Workload, err)
		return asked, err
	})
	operator.Handle(mux, sysapi.PrincipalsApprove, func(ctx context.Context, call *operator.Call, req sysapi.ApprovePrincipal) (none, error) {
		if req.Hash == "" {
			return none{}, problem.Malformed("hash is missing: give the hash that the list of requests shows")
		}
		return none{}, service().Approve(ctx, call.Caller, call.Target, req.Hash)
	})
	operator.Handle(mux, sysapi.PrincipalsConfirm, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().Confirm(ctx, call.Caller, call.Target)
	})
	operator.Handle(mux, sysapi.PrincipalsSuspend, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().Suspend(ctx, call.Caller, call.Target, false)
	})
	operator.Handle(mux, sysapi.PrincipalsResume, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().Suspend(ctx, call.Caller, call.Target, true)
	})
	operator.Handle(mux, sysapi.PrincipalsRevoke, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().Revoke(ctx, call.Caller, call.Target)
	})
}

func handleGrants(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.PrincipalsUpdate, func(ctx context.Context, call *operator.Call, req sysapi.GrantChange) (sysapi.GrantUpdate, error) {
		update, err := service().UpdateGrant(ctx, call.Caller, call.Target, req)
		call.NoteValue(strings.Join(update.Changes, "; "), err)
		return update, err
	})
	operator.Handle(mux, sysapi.PrincipalsSetBudgets, func(ctx context.Context, call *operator.Call, req sysapi.BudgetChange) (none, error) {
		if len(req.Budgets) == 0 && !req.Unblock {
			return none{}, problem.Malformed(`budgets is missing: give some, such as ["100/1m"], or ["none"]`)
		}
		err := service().SetBudgets(ctx, call.Caller, call.Target, req)
		call.NoteValue(strings.Join(req.Budgets, " "), err)
		return none{}, err
	})
	operator.Handle(mux, sysapi.TokensRotate, func(ctx context.Context, call *operator.Call, req sysapi.Rotation) (sysapi.Tokens, error) {
		tokens, err := service().Rotate(ctx, call.Caller, call.Target, req)
		call.NoteValue(req.Workload, err)
		return tokens, err
	})
	operator.Handle(mux, sysapi.TokensEndOld, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().EndOld(ctx, call.Caller, call.Target)
	})
}

func handlePlatforms(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.PlatformsList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.PlatformList, error) {
		return service().Platforms(ctx), nil
	})
	operator.Handle(mux, sysapi.PlatformsSet, func(ctx context.Context, call *operator.Call, req sysapi.Platform) (sysapi.PlatformResult, error) {
		if !cloakroom.ValidName(req.Name) {
			return sysapi.PlatformResult{}, errName
		}
		call.Target = req.Name
		result, err := service().SetPlatform(ctx, call.Caller, &req)
		call.NoteValue(auditedPlatform(&req), err)
		return result, err
	})
	operator.Handle(mux, sysapi.PlatformsRemove, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().RemovePlatform(ctx, call.Caller, call.Target)
	})
}

func handleApprovals(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.ApprovalsList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.ApprovalList, error) {
		list, err := service().Approvals(ctx)
		return sysapi.ApprovalList{Approvals: list}, err
	})
	decide := func(reject bool) operator.Handler[sysapi.DecideApproval, none] {
		return func(ctx context.Context, call *operator.Call, req sysapi.DecideApproval) (_ none, err error) {
			call.Target, err = service().Decide(ctx, call.Caller, req.Hash, reject)
			return none{}, err
		}
	}
	operator.Handle(mux, sysapi.ApprovalsApprove, decide(false))
	operator.Handle(mux, sysapi.ApprovalsReject, decide(true))
}

func (az *Authorizer) handleCallers(mux *operator.Mux) {
	operator.Handle(mux, sysapi.CallerShow, func(_ context.Context, call *operator.Call, _ none) (sysapi.Grant, error) {
		return az.GrantOf(call.Caller)
	})
	operator.Handle(mux, sysapi.PrincipalsReinstate, func(ctx context.Context, call *operator.Call, share sysapi.Share) (sysapi.ReinstateStatus, error) {
		query, err := call.Query("token_hash", "revoke")
		if err != nil {
			return sysapi.ReinstateStatus{}, err
		}
		revoke := slices.Compact(slices.Sorted(slices.Values(query["revoke"])))
		if len(query["token_hash"]) > 1 || slices.ContainsFunc(revoke, func(name string) bool { return !cloakroom.ValidName(name) }) {
			return sysapi.ReinstateStatus{}, problem.Malformed("give token_hash at most once, and in revoke the name of a principal")
		}
		return az.Reinstate(ctx, sysapi.Reinstatement{Name: call.Target, TokenHash: query.Get("token_hash"), Revoke: revoke}, share)
	})
}
