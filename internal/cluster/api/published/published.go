// Package published defines the part of the HTTP API that is documented and stable: its requests, its responses and the service
// that answers them. Package api has the table of its endpoints, and generates the OpenAPI document from that table and from these
// types.
//
// The types are separate from those of the cluster, so that the internal types can change. A released field must keep its name,
// its type and its meaning, and a new field of a request must be optional.
//
// These tags describe a field, both for the server and for the OpenAPI document:
//
//	json, path, query   the name of a JSON key, a wildcard of the path, or a query parameter
//	doc                 the description
//	enum                the allowed values, separated by spaces
//	min, max            the range of a number
//
// A JSON key is required unless it has omitempty or omitzero. The field Body of a request is its JSON body.
package published

import (
	"context"

	"ftagent/internal/ft"
)

// Service answers the requests of the published API. The server calls it only on the leader, and only with requests that satisfy
// their tags.
type Service interface {
	GetCluster(context.Context, struct{}) (Cluster, error)
	ListHosts(context.Context, struct{}) (HostList, error)
	GetHost(context.Context, HostRequest) (Host, error)
	ListGuests(context.Context, struct{}) (GuestList, error)
	GetGuest(context.Context, GuestRequest) (Guest, error)
	ListEvents(context.Context, EventsRequest) (EventList, error)
	GetReport(context.Context, ReportRequest) (Report, error)

	ProtectGuest(context.Context, GuestChange[Protection]) (Task, error)
	UnprotectGuest(context.Context, GuestChange[struct{}]) (Task, error)
	StartGuest(context.Context, GuestChange[Start]) (Task, error)
	StopGuest(context.Context, GuestChange[Stop]) (Task, error)
	SwitchOverGuest(context.Context, GuestChange[Switchover]) (Task, error)
	FailOverGuest(context.Context, GuestChange[Failover]) (Task, error)
	FailBackGuest(context.Context, GuestChange[Failback]) (Task, error)
	ResizeDisk(context.Context, GuestChange[Resize]) (Task, error)
	VerifyGuest(context.Context, GuestChange[struct{}]) (Task, error)
	ListStaleCopies(context.Context, struct{}) (StaleCopyList, error)
	DiscardStaleCopy(context.Context, GuestChange[Discard]) (Task, error)
	ListRestorePoints(context.Context, RestorePointsRequest) (RestorePointList, error)
	TakeRestorePoint(context.Context, GuestChange[NewRestorePoint]) (Task, error)
	RestoreGuest(context.Context, GuestChange[Restore]) (Task, error)

	DrainHost(context.Context, HostChange[Drain]) (Task, error)
	ReopenHost(context.Context, HostChange[Cancellation]) (Task, error)

	ListSettings(context.Context, struct{}) (SettingList, error)
	ChangeSettings(context.Context, SettingsRequest) (Task, error)
	ListRules(context.Context, struct{}) (RuleList, error)
	SetRule(context.Context, RuleChange[RuleOptions]) (Task, error)
	RemoveRule(context.Context, RuleChange[struct{}]) (Task, error)

	ListTasks(context.Context, struct{}) (TaskList, error)
	GetTask(context.Context, TaskRequest) (Task, error)
	CancelTask(context.Context, CancelRequest) (Task, error)
}

// Error has the JSON form of ft.Fault, which is the body of every response to a failed request.
type Error struct {
	Code    string   `json:"code" enum:"input forbidden refused unavailable failed" doc:"What the caller can do. input: change the request; forbidden: use a higher role; refused: a safety check forbids the request now; unavailable: repeat the request; failed: the change was attempted, and did not succeed."`
	Text    string   `json:"error" doc:"What is wrong, in one line. The wording is not stable."`
	Hint    string   `json:"hint,omitempty" doc:"What to do about it."`
	Cause   string   `json:"cause,omitempty" doc:"A machine-readable reason, such as not-found, in-progress, cancelled or replaced. Newer versions may add values."`
	Undone  bool     `json:"undone,omitempty" doc:"True if the request has certainly changed nothing."`
	Field   string   `json:"field,omitempty" doc:"The key of the request that the agent does not know."`
	Refusal *Refusal `json:"refusal,omitempty" doc:"The answer of the host that has refused the change."`

	Obstacle    string   `json:"obstacle,omitempty" doc:"The part of the error's text that says why a guest was not failed over."`
	ReasonCodes []string `json:"reason_codes,omitempty" doc:"The codes of the reasons in the error's text, the outermost first. Newer versions may add values. A failed task has them only for a minute after its end."`
}

// Refusal has the JSON form of ft.Refusal.
type Refusal struct {
	Code   string `json:"code" doc:"A machine-readable reason. Newer versions may add values."`
	Detail string `json:"detail" doc:"The reason, in a sentence."`
}

// ErrorOf converts a fault, which may be nil.
func ErrorOf(f *ft.Fault) *Error {
	if f == nil {
		return nil
	}
	return &Error{
		Code: f.Code.String(), Text: f.Text, Hint: f.Hint, Cause: string(f.Cause), Undone: f.NotApplied, Field: f.Field,
		Refusal: refusalOf(f.Refusal), Obstacle: f.Obstacle, ReasonCodes: f.ReasonCodes,
	}
}

func refusalOf(r *ft.Refusal) *Refusal {
	if r == nil {
		return nil
	}
	return &Refusal{Code: r.Code, Detail: r.Detail}
}
