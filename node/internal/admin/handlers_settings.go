package admin

import (
	"context"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

func handleSettings(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.SettingsList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.SettingList, error) {
		list, err := service().Settings(ctx)
		return sysapi.SettingList{Settings: list}, err
	})
	operator.Handle(mux, sysapi.SettingsChange, func(ctx context.Context, call *operator.Call, req sysapi.ChangeSetting) (sysapi.Setting, error) {
		if req.Value == "" || len(req.Value) > cloakroom.MaxNameBytes {
			return sysapi.Setting{}, problem.Malformed("value is missing, or too long")
		}
		err := service().ChangeSetting(ctx, call.Caller, call.Target, req.Value)
		call.NoteValue(req.Value, err)
		if err != nil {
			return sysapi.Setting{}, err
		}
		return service().settingAfter(call.Target, req.Value), nil
	})
	operator.Handle(mux, sysapi.DomainsList, func(ctx context.Context, _ *operator.Call, _ none) (sysapi.DomainList, error) {
		list, err := service().Domains(ctx)
		return sysapi.DomainList{Domains: list}, err
	})
	operator.Handle(mux, sysapi.DomainsCreate, func(ctx context.Context, call *operator.Call, req sysapi.Domain) (sysapi.Domain, error) {
		if !cloakroom.ValidName(req.Name) {
			return req, errName
		}
		call.Target = req.Name
		return req, service().CreateDomain(ctx, req.Name)
	})
}
