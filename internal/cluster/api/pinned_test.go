package api

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/test/golden"
)

// callers has the client's method for each route. Its last argument is the request if that is a struct or a pointer,
// and its first result is the answer. Routes for operators are here too: agents forward them to the leader.
var callers = map[string]any{
	"DELETE /v1/groups/{name}":        (*Client).UnsetGroup,
	"DELETE /v1/pairs/{name}":         (*Client).UnsetPair,
	"DELETE /v1/reservations/{id...}": (*Client).Release,
	"GET /v1/audit":                   (*Client).Audit,
	"GET /v1/audit/hosts":             (*Client).AuditRound,
	"GET /v1/checkup":                 (*Client).Checkup,
	"GET /v1/checkups":                (*Client).Checkups,
	"GET /v1/failovers/{pair}":        (*Client).FailoverStatus,
	"GET /v1/fences/{host}":           (*Client).Fencing,
	"GET /v1/guests/{uuid}":           (*Client).Guest,
	"GET /v1/history":                 (*Client).History,
	"GET /v1/keys":                    (*Client).Keys,
	"GET /v1/keys/hosts":              (*Client).KeyRound,
	"GET /v1/last-status":             (*Client).LastStatus,
	"GET /v1/leader":                  (*Client).Leader,
	"GET /v1/plans":                   (*Client).Plans,
	"GET /v1/plans/{id}":              (*Client).Run,
	"GET /v1/plans/{id}/proposal":     (*Client).Plan,
	"GET /v1/recovery":                (*Client).Recovery,
	"GET /v1/snapshot":                (*Client).Snapshot,
	"GET /v1/status":                  (*Client).Status,
	"GET /v1/version":                 (*Client).Version,
	"GET /v1/voters":                  (*Client).Voters,
	"POST /v1/checks/arrival":         (*Client).CheckArrival,
	"POST /v1/checks/order":           (*Client).CheckOrder,
	"POST /v1/replicas/promise":       (*Client).Promise,
	"POST /v1/replicas/beat":          (*Client).Heartbeat,
	"POST /v1/colo/build":             (*Client).BuildSecondary,
	"POST /v1/colo/drop":              (*Client).DropSecondary,
	"POST /v1/colo/fence":             (*Client).OutdateSecondary,
	"POST /v1/colo/halt":              (*Client).PausePrimary,
	"POST /v1/switchovers/cancel":     (*Client).CancelSwitchover,
	"POST /v1/colo/may":               (*Client).MayServe,
	"POST /v1/leases/pass-on":         (*Client).PassOnLease,
	"POST /v1/colo/medium":            (*Client).Medium,
	"POST /v1/colo/promote":           (*Client).PromoteSecondary,
	"POST /v1/colo/read":              (*Client).ReadGuest,
	"POST /v1/colo/receive-attaching": (*Client).ReceiveGuest,
	"POST /v1/replicas/recent":        (*Client).RotateRecent,
	"POST /v1/replicas/word":          (*Client).LogAttestation,
	"POST /v1/replicas/compared":      (*Client).MarkCompared,
	"POST /v1/replicas/reopen":        (*Client).ReopenReplica,
	"POST /v1/replicas/grow":          (*Client).GrowReplica,
	"POST /v1/disks/grow":             (*Client).GrowDisk,
	"POST /v1/protections/end":        (*Client).Unprotect,
	"POST /v1/archives":               (*Client).ChangeArchive,
	"POST /v1/failbacks":              (*Client).Failback,
	"POST /v1/discards":               (*Client).Discard,
	"POST /v1/resizes":                (*Client).Resize,
	"POST /v1/settings":               (*Client).ChangeProtection,
	"PUT /v1/guests/{uuid}/settings":  (*Client).SetGuestSettings,
	"POST /v1/colo/suspend":           (*Client).SuspendGuest,
	"POST /v1/colo/tpm":               (*Client).StoreTPM,
	"GET /v1/tasks":                   (*Client).Operations,
	"POST /v1/tasks":                  (*Client).Submit,
	"POST /v1/tasks/cancel":           (*Client).CancelOperation,
	"POST /v1/tasks/watch":            (*Client).WatchOperation,
	"POST /v1/failovers":              (*Client).StartFailover,
	"POST /v1/fences":                 (*Client).Fence,
	"POST /v1/fences/run":             (*Client).RunFence,
	"POST /v1/keys/ring":              (*Client).ChangeKeyring,
	"POST /v1/keys/shared":            (*Client).ShareKeys,
	"POST /v1/leader":                 (*Client).Transfer,
	"POST /v1/notify/test":            (*Client).TestNotify,
	"POST /v1/notify/deliver":         (*Client).Deliver,
	"POST /v1/notify/leaderless":      (*Client).ReportsLeaderless,
	"POST /v1/replicas/reboot":        (*Client).RebootGuest,
	"GET /v1/hardware/{host}/{uuid}":  (*Client).GuestHardware,
	"POST /v1/operations":             (*Client).Operate,
	"POST /v1/orders":                 (*Client).Order,
	"POST /v1/orders/{id}/abort":      (*Client).AbortOrder,
	"POST /v1/plans":                  (*Client).Propose,
	"POST /v1/plans/{id}/apply":       (*Client).Apply,
	"POST /v1/preflight":              (*Client).Preflight,
	"POST /v1/protections":            (*Client).Protect,
	"POST /v1/protections/all":        (*Client).ProtectAll,
	"POST /v1/wishes":                 (*Client).WantReplicas,
	"POST /v1/wishes/progress":        (*Client).ReplicaProgress,
	"POST /v1/recovery":               (*Client).Recover,
	"POST /v1/replicas/release":       (*Client).DropReplica,
	"POST /v1/reports":                (*Client).Report,
	"POST /v1/reservations":           (*Client).Reserve,
	"POST /v1/seat":                   (*Client).SetVoter,
	"POST /v1/shutdown":               (*Client).PrepareShutdown,
	"POST /v1/free":                   (*Client).FreeCopy,
	"GET /v1/retired/{guest}":         (*Client).RetiredCopy,
	"POST /v1/standalone":             (*Client).Standalone,
	"GET /v1/standalone/{guest}":      (*Client).StandaloneView,
	"POST /v1/power":                  (*Client).Power,
	"POST /v1/replicas/power":         (*Client).PowerGuest,
	"POST /v1/suspensions":            (*Client).Suspend,
	"POST /v1/verifications":          (*Client).Verify,
	"POST /v1/testboots":              (*Client).StartTestBoot,
	"GET /v1/testboots/{host}":        (*Client).TestBootOn,
	"POST /v1/replicas/verify":        (*Client).VerifyGuest,
	"POST /v1/replicas/testboot":      (*Client).BootReplica,
	"POST /v1/replicas/withdraw":      (*Client).WithdrawSecondary,
	"POST /v1/replicas/map":           (*Client).ReplicaMap,
	"POST /v1/replicas/share":         (*Client).BudgetShare,
	"POST /v1/replicas/sums":          (*Client).ReplicaSums,
	"POST /v1/visits":                 (*Client).Probe,
	"POST /v1/protections/changes":    (*Client).ChangeGuests,
	"POST /v1/rules":                  (*Client).ChangeRules,
	"GET /v1/config":                  (*Client).Config,
	"GET /v1/configuration":           (*Client).Configuration,
	"POST /v1/config":                 (*Client).ChangeConfig,
	"POST /v1/upgrade":                (*Client).FinishUpgrade,
	"POST /v1/voters":                 (*Client).ChangeVoters,
	"PUT /v1/groups/{name}":           (*Client).SetGroup,
	"PUT /v1/guests/{domain}/pair":    (*Client).SetGuestPair,
	"PUT /v1/guests/{uuid}/autostart": (*Client).Autostart,
	"PUT /v1/guests/{uuid}/group":     (*Client).SetGuestGroup,
	"PUT /v1/keys/certificate":        (*Client).GiveCertificate,
	"PUT /v1/keys/trust":              (*Client).GiveTrust,
	"PUT /v1/pairs/{name}":            (*Client).SetPair,

	"GET /v1/archives/{archive}/guests":                      (*Client).ArchivedNames,
	"GET /v1/archives/{archive}/guests/{uuid}":               (*Client).ArchivedGuest,
	"GET /v1/archives/{archive}/guests/{uuid}/requests/{id}": (*Client).RequestPoint,
	"POST /v1/points":          (*Client).RequestPoint,
	"POST /v1/restores":        (*Client).Restore,
	"POST /v1/restores/order":  (*Client).RestoreGuest,
	"POST /v1/replicas/freeze": (*Client).FreezeGuest,

	"POST /v1/replicas/capture": (*Client).AssistCapture,
	"POST /v1/replicas/pending": (*Client).PendingChange,
	"POST /v1/restores/preview": (*Client).PreviewRestore,

	"GET /v1/selftest/hosts/{host}":        (*Client).SelftestHost,
	"GET /v1/selftest/hosts/{host}/{uuid}": (*Client).ReadSelftest,
	"GET /v1/selftest/status":              (*Client).SelftestStatus,
	"POST /v1/selftest/guests":             (*Client).ChangeSelftest,
	"POST /v1/selftest/commands":           (*Client).CommandSelftest,
	"DELETE /v1/selftest/records":          (*Client).ForgetSelftests,

	// These methods do not have that form.
	"GET /v1/clock": func(c *Client, ctx context.Context) (now wire.Clock, err error) {
		return now, c.call(ctx, http.MethodGet, "/v1/clock", nil, &now)
	},
	"GET /v1/events": func(c *Client, ctx context.Context) (ft.Event, error) {
		return firstOf(c.Events(ctx, wire.EventFilter{}))
	},
	"GET /v1/plans/{id}/events": func(c *Client, ctx context.Context, id string) (wire.RunView, error) {
		return firstOf(c.Follow(ctx, id))
	},
	"POST /v1/colo/receive": func(c *Client, ctx context.Context) error { // the same forms as with disks to attach
		_, err := c.ReceiveGuest(ctx, wire.SwitchoverRequest{})
		return err
	},
	"POST /v1/colo/sums": func(c *Client, ctx context.Context, r wire.DigestRequest) (d wire.Digests, err error) {
		d.Sums, err = c.ImageSums(ctx, r)
		return d, err
	},
}

// Every route has the path, the request and the answer that it was released with.
func TestPinned(t *testing.T) {
	f := golden.Open(t)
	f.Answer("fault", new(ft.Fault))
	s := &Server{o: ServerOptions{Backend: struct{ Backend }{}}}
	for _, route := range slices.Sorted(maps.Keys(s.allRoutes())) {
		if route == "/" || strings.Contains(route, dryRunPath) { // no JSON, or that of another route
			continue
		}
		if route == "GET "+openAPIPath { // oasdiff checks the document, and the published routes that it describes
			continue
		}
		if callers[route] == nil {
			t.Errorf("%s is not pinned: add it to callers, and run go test -run TestPinned -pin", route)
			continue
		}
		checkRoute(t, f, route, reflect.ValueOf(callers[route]))
	}
}

func checkRoute(t *testing.T, f *golden.File, route string, method reflect.Value) {
	t.Helper()
	agent := &pinnedAgent{answer: "{}"}
	c := newClient(Options{}, nil)
	c.http.Transport = agent
	args, request := []reflect.Value{reflect.ValueOf(c), reflect.ValueOf(t.Context())}, ""
	for i := len(args); i < method.Type().NumIn(); i++ {
		arg := reflect.New(method.Type().In(i))
		if k := arg.Elem().Kind(); k == reflect.Struct || k == reflect.Pointer {
			request = f.JSON(route+" request", arg.Interface())
		} else {
			golden.Fill(arg.Interface()) // a part of the path
		}
		args = append(args, arg.Elem())
	}
	var answer reflect.Value
	if method.Type().NumOut() > 1 {
		answer = reflect.New(method.Type().Out(0))
		pinned := answer.Interface()
		if _, isSnapshot := pinned.(*ft.Snapshot); isSnapshot { // Its line also pins the keys that ftctl adds to a dump.
			dump := new(snapshot.Dump)
			pinned = dump
			answer = reflect.ValueOf(&dump.Snapshot)
		}
		agent.answer = f.Answer(route+" answer", pinned)
	}

	results := method.Call(args)
	if err := results[len(results)-1]; !err.IsNil() {
		t.Errorf("%s: %v", route, err)
	}
	f.Text(route, agent.asked)
	if request != "" {
		f.Same(route+" request, as sent", agent.request, request)
	}
	if answer.IsValid() && !reflect.DeepEqual(results[0].Interface(), answer.Elem().Interface()) {
		got, _ := json.Marshal(results[0].Interface()) // it was read from JSON
		t.Errorf("%s: the client returns %s, want %s", route, got, agent.answer)
	}
}

// pinnedAgent records a request, and gives a fixed answer.
type pinnedAgent struct{ asked, request, answer string }

func (a *pinnedAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	a.asked = r.Method + " " + r.URL.RequestURI()
	if r.Body != nil {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		a.request = string(b)
	}
	answer := a.answer
	if strings.HasSuffix(r.URL.Path, "/events") { // server-sent events
		answer = "data: " + answer + "\n\n"
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answer))}, nil
}

func firstOf[T any](stream iter.Seq2[T, error]) (first T, err error) {
	for first, err = range stream {
		break
	}
	return first, err
}
