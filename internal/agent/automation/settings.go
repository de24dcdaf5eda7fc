package automation

import (
	"context"
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A change of the settings or of the standing rules is a single entry in the ledger, so it needs no task that a leader could resume.

// ListSettings implements published.Service.
func (s *Service) ListSettings(ctx context.Context, _ struct{}) (published.SettingList, error) {
	config, err := s.Cluster.Config(ctx)
	list := published.SettingList{Settings: []published.Setting{}}
	for _, setting := range config.Settings {
		list.Settings = append(list.Settings, published.Setting{Key: setting.Key, Value: setting.Value, Source: setting.Source})
	}
	return list, err
}

// ChangeSettings implements published.Service.
func (s *Service) ChangeSettings(ctx context.Context, r published.SettingsRequest) (published.Task, error) {
	request := wire.ConfigRequest{Set: r.Body.Set, Unset: r.Body.Unset, By: api.Author(ctx), Reason: r.Reason}
	result, err := s.Cluster.ChangeConfig(withOptions(ctx, r.ChangeOptions), request)
	var keys []string
	for _, change := range result.Settings {
		keys = append(keys, change.After.Key)
	}
	task := finishedTask("change-settings", "change "+text.List(keys), result.Changed, r.ChangeOptions)
	task.Notes = result.Warnings
	return task, err
}

// ListRules implements published.Service.
func (s *Service) ListRules(ctx context.Context, _ struct{}) (published.RuleList, error) {
	status, err := s.Cluster.Status(ctx)
	list := published.RuleList{Rules: []published.Rule{}}
	for _, rule := range status.Rules {
		list.Rules = append(list.Rules, publishedRule(rule))
	}
	return list, err
}

// SetRule implements published.Service.
func (s *Service) SetRule(ctx context.Context, r published.RuleChange[published.RuleOptions]) (published.Task, error) {
	rule := ruleOf(r.Pattern, r.Body)
	result, err := s.Cluster.ChangeRules(withOptions(ctx, r.ChangeOptions), wire.RuleRequest{Set: &rule, By: api.Author(ctx), Reason: r.Reason})
	task := finishedTask("set-rule", "set "+rule.String(), result.Changed, r.ChangeOptions)
	for _, g := range result.Guests {
		note := fmt.Sprintf("%s gets a replica on %s", g.Guest, g.To)
		if g.State != wire.Eligible {
			note = fmt.Sprintf("%s cannot be protected: %s", g.Guest, g.Why)
		}
		task.Notes = append(task.Notes, note)
	}
	return task, err
}

// RemoveRule implements published.Service.
func (s *Service) RemoveRule(ctx context.Context, r published.RuleChange[struct{}]) (published.Task, error) {
	status, err := s.Cluster.Status(ctx)
	_, exists := ft.StandingRules(status.Rules).ByPattern(r.Pattern)
	if exists {
		_, err = s.Cluster.ChangeRules(withOptions(ctx, r.ChangeOptions), wire.RuleRequest{Remove: r.Pattern, By: api.Author(ctx), Reason: r.Reason})
	}
	return finishedTask("remove-rule", "remove "+ft.StandingRule{Pattern: r.Pattern}.String(), exists, r.ChangeOptions), err
}

// withOptions returns the context for an internal request, which is a dry run if the published request is one.
func withOptions(ctx context.Context, options published.ChangeOptions) context.Context {
	if options.DryRun {
		return api.DryRun(ctx)
	}
	return ctx
}

// finishedTask returns the response to a request that leaves nothing to do later.
func finishedTask(action, what string, changed bool, options published.ChangeOptions) published.Task {
	return published.Task{Action: action, State: published.TaskDone, Text: what, Changed: changed, DryRun: options.DryRun}
}

// valueOf returns the value of an optional field, or the zero value if it was omitted.
func valueOf[T any](optional *T) (value T) {
	if optional != nil {
		return *optional
	}
	return value
}
